package plaintext

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadFileDecodesAndLimitsSize(t *testing.T) {
	path := filepath.Join(t.TempDir(), "text")
	for saved, want := range map[string]string{"plain\r\n": "plain\r\n", "\xef\xbb\xbfmark": "mark", "\xff\xfea\x00b\x00": "ab", "": ""} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFile(path, 10); err != nil || string(got) != want {
			t.Errorf("%q became %q, %v", saved, got, err)
		}
	}
	for saved, want := range map[string]string{"\xff\xfea": ErrUTF16.Error(), "eleven byte": "larger than 10 bytes"} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadFile(path, 10); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%q: %v, want %q", saved, err, want)
		}
	}
	if _, err := ReadFile(path+"2", 10); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no file: %v", err)
	}
}
