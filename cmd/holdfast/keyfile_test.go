package main

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pgregory.net/rapid"
)

func TestLoadCustomerKeyAcceptsOutputOfKeyNew(t *testing.T) {
	key, sum := newCustomerKey()
	_, otherSum := newCustomerKey()
	for sum, valid := range map[string]bool{sum: true, otherSum: false} {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, fmt.Appendf(nil, "key  %s\nMD5  %s\n", key, sum), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := loadCustomerKey(path); (err == nil) != valid {
			t.Errorf("matching MD5: %t, error: %v", valid, err)
		}
	}
}

func TestLoadCustomerKeyReadsPipe(t *testing.T) {
	key, sum := newCustomerKey()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	go os.WriteFile(path, []byte(key+"\n"), 0o600) //nolint:errcheck // a failure makes the key invalid
	if got, err := loadCustomerKey(path); err != nil || got.MD5() != sum {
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
			if got, err := parseKeyFile([]byte(content)); err != nil || !got.Equal(want) {
				t.Fatalf("%s: another key, or %v", form, err)
			}
		}
	})
}

func TestKeyFileErrorsOmitContent(t *testing.T) {
	key, _ := newCustomerKey()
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
