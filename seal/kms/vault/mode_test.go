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
func TestRejectsVaultIgnoringAssociatedData(t *testing.T) {
	f := newFakeVault(t)
	f.ignoresAAD = true
	clk := newFakeClock()
	c := newTestClient(t, f.config(t, clk))
	one, _ := testContexts()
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
	f.update(func() { f.ignoresAAD = false }) // simulate an upgrade
	clk.advance(time.Minute)
	if _, err := c.GenerateDataKey(t.Context(), "plain", one); err != nil {
		t.Error(err)
	}
}

// Earlier Holdfast releases wrapped data keys with Vault versions that ignored associated data.
func TestOldBlobsDecryptAfterVaultUpgrade(t *testing.T) {
	f := newFakeVault(t)
	c := newTestClient(t, f.config(t, newFakeClock()))
	one, two := testContexts()
	bound, err := c.GenerateDataKey(t.Context(), "plain", one) // the probe succeeds and is cached
	if err != nil {
		t.Fatal(err)
	}
	f.update(func() { f.ignoresAAD = true })
	d, err := c.GenerateDataKey(t.Context(), "plain", one)
	if err != nil {
		t.Fatal(err)
	}
	f.update(func() { f.ignoresAAD = false })
	if got, err := c.Decrypt(t.Context(), "plain", d.Blob, one); err != nil || !keysEqual(t, got, d.Key) {
		t.Errorf("decrypting the old blob: %v", err)
	}
	_, err = c.Decrypt(t.Context(), "plain", bound.Blob, two)
	wantCode(t, err, kms.Internal)
}

func TestKeyIsProbedOnce(t *testing.T) {
	f, clk := newFakeVault(t), newFakeClock()
	c := newTestClient(t, f.config(t, clk))
	one, _ := testContexts()
	counts := func(looks, decrypts int) {
		t.Helper()
		if l, d := f.countCalls("GET transit/keys/plain"), f.countCalls("POST transit/decrypt/plain"); l != looks || d != decrypts {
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
	clk.advance(time.Hour)
	if _, err := c.GenerateDataKey(t.Context(), "plain", one); err != nil {
		t.Error(err)
	}
	counts(2, 1)
}

// A token without decrypt permission cannot run the probe, but must still be able to generate data
// keys.
func TestEncryptOnlyTokenSkipsProbe(t *testing.T) {
	f := newFakeVault(t)
	f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		forbidden := strings.Contains(r.URL.Path, "/decrypt/")
		if forbidden {
			writeError(w, http.StatusForbidden, "permission denied")
		}
		return forbidden
	}
	one, _ := testContexts()
	if _, err := newTestClient(t, f.config(t, newFakeClock())).GenerateDataKey(t.Context(), "plain", one); err != nil {
		t.Error(err)
	}
}
