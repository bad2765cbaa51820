package local

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pgregory.net/rapid"
)

func TestLoadCustomerKeyAcceptsOutputOfKeyNew(t *testing.T) {
	key, sum := NewCustomerKey()
	_, otherSum := NewCustomerKey()
	for sum, valid := range map[string]bool{sum: true, otherSum: false} {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, fmt.Appendf(nil, "key  %s\nMD5  %s\n", key, sum), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := LoadCustomerKey(path); (err == nil) != valid {
			t.Errorf("matching MD5: %t, error: %v", valid, err)
		}
	}
}

func TestLoadCustomerKeyReadsPipe(t *testing.T) {
	key, sum := NewCustomerKey()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	go os.WriteFile(path, []byte(key+"\n"), 0o600) //nolint:errcheck // a failure makes the key invalid
	if got, err := LoadCustomerKey(path); err != nil || got.MD5() != sum {
		t.Errorf("the key was not read: %v", err)
	}
}

// keyFileForms returns the ways in which common tools and editors save a key.
func keyFileForms(raw []byte, sum string) map[string]string {
	b64, digits := base64.StdEncoding.EncodeToString(raw), hex.EncodeToString(raw)
	keyNew := "key  " + b64 + "\r\nMD5  " + sum + "\r\n"
	return map[string]string{
		"raw": string(raw), "raw with LF": string(raw) + "\n", "raw with CRLF": string(raw) + "\r\n",
		"base64": b64 + "\n", "unpadded": strings.TrimSuffix(b64, "="), "URL-safe": base64.URLEncoding.EncodeToString(raw),
		"quoted": `"` + b64 + "\"\n", "BOM": "\ufeff" + b64, "first line of key new": "key  " + b64 + "\n",
		"hexadecimal": strings.ToUpper(digits) + "\r\n", "0x": "0x" + digits, "xxd -p": digits[:60] + "\n" + digits[60:] + "\n", "od": fmt.Sprintf(" % x\n", raw),
		"key new": keyNew, "PowerShell": "\xff\xfe" + strings.Join(strings.Split(keyNew, ""), "\x00") + "\x00",
	}
}

func TestEveryFormOfKeyFileYieldsSameKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		raw := rapid.SliceOfN(rapid.Byte(), customerKeySize, customerKeySize).Draw(t, "key")
		want, err := customerKeyFromBytes(raw)
		if err != nil {
			t.Fatal(err)
		}
		for form, content := range keyFileForms(raw, want.MD5()) {
			got, err := parseKeyFile([]byte(content))
			if errors.Is(err, errKeyWhiteSpace) && strings.HasPrefix(form, "raw") && bytes.ContainsAny(raw, " \t\r\n") {
				continue
			}
			if err != nil || !got.Equal(want) {
				t.Fatalf("%s: another key, or %v", form, err)
			}
		}
	})
}

func TestKeyFileErrorsOmitContent(t *testing.T) {
	key, _ := NewCustomerKey()
	for _, content := range []string{"", key[:40], key + "\n" + key, key + " # backup", strings.Repeat("ab", 33), strings.Repeat("ab", 24)} {
		if _, err := parseKeyFile([]byte(content)); err == nil || strings.Contains(err.Error(), key[:8]) {
			t.Errorf("%d bytes: %v", len(content), err)
		}
	}
}

func FuzzParseKeyFile(f *testing.F) {
	for _, content := range keyFileForms(bytes.Repeat([]byte{0xfb}, customerKeySize), "x") {
		f.Add([]byte(content))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		key, err := parseKeyFile(bytes.Clone(content))
		if (err == nil) != (key.MD5() != "") || err == nil && len(content) < customerKeySize {
			t.Errorf("%q: %v", content, err)
		}
	})
}

// The console's parser is tested against the same table. Each character of a row's content stands
// for one byte.
func TestParseKeyFileMatchesTable(t *testing.T) {
	var rows []struct{ Name, Content, Key, Error string }
	text, err := os.ReadFile("../../cmd/holdfast/testdata/keyfiles.json")
	if err != nil || json.Unmarshal(text, &rows) != nil || len(rows) == 0 {
		t.Fatalf("cannot read the table: %v", err)
	}
	for _, row := range rows {
		var content []byte
		for _, c := range row.Content {
			content = append(content, byte(c))
		}
		got, err := parseKeyFile(content)
		if row.Error != "" {
			if err == nil || !strings.Contains(err.Error(), row.Error) {
				t.Errorf("%s: error %v, want %q", row.Name, err, row.Error)
			}
			continue
		}
		raw, _ := hex.DecodeString(row.Key)
		if want, _ := customerKeyFromBytes(raw); err != nil || !got.Equal(want) {
			t.Errorf("%s: another key, or %v", row.Name, err)
		}
	}
}

func TestConvertedLineEndingsNeverYieldAnotherKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		raw := rapid.SliceOfN(rapid.SampledFrom([]byte("abcdefghijklmn\xfb\n")), customerKeySize, customerKeySize).Draw(t, "key")
		saved := string(raw) + rapid.SampledFrom([]string{"", "\n"}).Draw(t, "line ending")
		want, _ := customerKeyFromBytes(raw)
		if got, err := parseKeyFile([]byte(strings.ReplaceAll(saved, "\n", "\r\n"))); err == nil && !got.Equal(want) {
			t.Fatal("the file was read as another key")
		}
	})
}
