package secret

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"testing"
)

func mustGenerate(t *testing.T) Cluster {
	t.Helper()
	c, err := Generate(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestOpenRequiresSameSecretAndContext(t *testing.T) {
	outer, inner := mustGenerate(t), mustGenerate(t)
	box, err := outer.Seal(inner, "root/1", rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := outer.Open(box, "root/1"); err != nil || !got.Equal(inner) {
		t.Errorf("opened another secret, %v", err)
	}
	if bytes.Contains(box, inner.bytes()) {
		t.Error("the box has the secret in clear")
	}
	altered := bytes.Clone(box)
	altered[20] ^= 1
	for name, open := range map[string]func() (Cluster, error){
		"another context": func() (Cluster, error) { return outer.Open(box, "root/2") },
		"another secret":  func() (Cluster, error) { return inner.Open(box, "root/1") },
		"altered":         func() (Cluster, error) { return outer.Open(altered, "root/1") },
		"cut":             func() (Cluster, error) { return outer.Open(box[:40], "root/1") },
		"empty":           func() (Cluster, error) { return outer.Open(nil, "root/1") },
	} {
		if got, err := open(); !errors.Is(err, ErrSealed) || !got.IsZero() {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := outer.Seal(Cluster{}, "root/1", rand.Reader); err == nil {
		t.Error("an empty secret was sealed")
	}
}

func TestFingerprintsDiffer(t *testing.T) {
	a, b := mustGenerate(t), mustGenerate(t)
	if len(a.Fingerprint()) != 12 || a.Fingerprint() == b.Fingerprint() || (Cluster{}).Fingerprint() != "" {
		t.Errorf("fingerprints %q and %q", a.Fingerprint(), b.Fingerprint())
	}
	if a.Equal(b) || !a.Equal(a) {
		t.Error("Equal is wrong")
	}
	if bytes.Contains(a.bytes(), []byte(a.Fingerprint())) || fmt.Sprint(a) != Redacted {
		t.Error("the secret shows")
	}
}
