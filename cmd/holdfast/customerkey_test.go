package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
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
