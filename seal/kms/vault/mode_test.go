package vault_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/seal/kms"
)

// A Vault that ignores associated data would not bind data keys to their context.
func TestVaultThatIgnoresAssociatedDataIsRefused(t *testing.T) {
	f := newFake(t)
	f.old = true
	clk := newClock()
	c := client(t, f.config(t, clk))
	one, _ := contexts()
	var err error
	for range 10 {
		_, err = c.GenerateDataKey(t.Context(), "plain", one)
		wantCode(t, err, kms.InvalidUsage)
	}
	if n := len(f.calls); n != 3 {
		t.Errorf("%d calls for ten requests", n)
	}
	if !strings.Contains(err.Error(), "1.13") || !strings.Contains(err.Error(), "associated data") {
		t.Errorf("%v does not name the cause", err)
	}
	if _, err := c.GenerateDataKey(t.Context(), "derived", one); err != nil {
		t.Errorf("a derived key needs no associated data: %v", err)
	}
	f.set(func() { f.old = false }) // simulate an upgrade
	clk.pass(time.Minute)
	if _, err := c.GenerateDataKey(t.Context(), "plain", one); err != nil {
		t.Error(err)
	}
}

// Earlier Holdfast releases wrapped data keys with Vault versions that ignored associated data.
func TestKeysOfAnOldVaultOpenAfterItsUpgrade(t *testing.T) {
	f := newFake(t)
	c := client(t, f.config(t, newClock()))
	one, two := contexts()
	bound, err := c.GenerateDataKey(t.Context(), "plain", one) // the probe succeeds and is cached
	if err != nil {
		t.Fatal(err)
	}
	f.set(func() { f.old = true })
	d, err := c.GenerateDataKey(t.Context(), "plain", one)
	if err != nil {
		t.Fatal(err)
	}
	f.set(func() { f.old = false })
	if got, err := c.Decrypt(t.Context(), "plain", d.Blob, one); err != nil || !same(t, got, d.Key) {
		t.Errorf("decrypting the old blob: %v", err)
	}
	_, err = c.Decrypt(t.Context(), "plain", bound.Blob, two)
	wantCode(t, err, kms.Internal)
}

func TestAKeyIsProbedOnce(t *testing.T) {
	f, clk := newFake(t), newClock()
	c := client(t, f.config(t, clk))
	one, _ := contexts()
	counts := func(looks, decrypts int) {
		t.Helper()
		if l, d := f.count("GET transit/keys/plain"), f.count("POST transit/decrypt/plain"); l != looks || d != decrypts {
			t.Errorf("%d key reads and %d probes, want %d and %d", l, d, looks, decrypts)
		}
	}
	var wait sync.WaitGroup
	for range 20 {
		wait.Go(func() {
			if _, err := c.GenerateDataKey(t.Context(), "plain", one); err != nil {
				t.Error(err)
			}
		})
	}
	wait.Wait()
	counts(1, 1)
	clk.pass(time.Hour)
	if _, err := c.GenerateDataKey(t.Context(), "plain", one); err != nil {
		t.Error(err)
	}
	counts(2, 1)
}

// A token without decrypt permission cannot run the probe, but must still be able to generate data
// keys.
func TestANodeThatMayOnlyWriteGoesOn(t *testing.T) {
	f := newFake(t)
	f.trap = func(w http.ResponseWriter, r *http.Request) bool {
		forbidden := strings.Contains(r.URL.Path, "/decrypt/")
		if forbidden {
			refuse(w, http.StatusForbidden, "permission denied")
		}
		return forbidden
	}
	one, _ := contexts()
	if _, err := client(t, f.config(t, newClock())).GenerateDataKey(t.Context(), "plain", one); err != nil {
		t.Error(err)
	}
}
