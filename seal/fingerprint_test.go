package seal

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"testing"
)

// Fingerprints are stored, so their derivation must not change. The expected value was computed
// with Python's hmac module.
func TestFingerprintMatchesKnownValue(t *testing.T) {
	key, _ := decodeCustomerKey(base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{1}, KeySize)))
	got, err := key.Fingerprint(bytes.Repeat([]byte{2}, FingerprintSize))
	if want := "39b99500da4fd02ff67406b8e7356b936f63117a2c4131bf44267a52f6d5673c"; err != nil || hex.EncodeToString(got) != want {
		t.Errorf("got %x, %v; want %s", got, err, want)
	}
}
