package identitycmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadPolicyReportsErrorPosition(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.json")
	read := func(text string) (string, error) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return readPolicy(path)
	}
	for _, saved := range []string{"\uFEFF{\r\n}", "\xff\xfe{\x00\r\x00\n\x00}\x00", "{\r\n}"} {
		if got, err := read(saved); err != nil || got != "{\r\n}" {
			t.Errorf("%q became %q, %v", saved, got, err)
		}
	}
	for text, want := range map[string]string{
		"{\n  \"Version\": \"2012-10-17\",\n}": "line 3, column 1: invalid JSON",
		"{\n  “Version”: 1}":                   "line 2, column 3: invalid JSON",
		"{“a”: 1}":                             "use straight quotes",
		"{\"Sid\": \"M\xfcller\"}":             "line 1, column 11: invalid UTF-8",
		"{} {}":                                "line 1, column 4",
		"{\"a\":":                              "invalid JSON: unexpected end",
		" \n":                                  "the file is empty",
		"[]":                                   "not a JSON object",
		"null":                                 "not a JSON object",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
