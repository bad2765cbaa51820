package pki_test

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/pki"
	"holdfast/internal/release"
)

func newPeer(t *testing.T, secret byte, c *clock) *pki.Peer {
	t.Helper()
	p, err := pki.NewPeer(pki.PeerConfig{Secret: bytes.Repeat([]byte{secret}, 32), Node: id.Node{secret, 7}, Role: "storage", Program: program, Now: c.Now, Rand: rand.Reader})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func program() release.Peer {
	return release.Peer{Version: "0.3.0+abc & more", Levels: release.Range{Min: 1, Max: 2}, Active: 1}
}

// currentChain returns the certificate chain that p currently presents.
func currentChain(t *testing.T, p *pki.Peer) []*x509.Certificate {
	t.Helper()
	c, err := p.Certificate()
	if err != nil {
		t.Fatal(err)
	}
	return []*x509.Certificate{c.Leaf}
}

func TestPeersWithSameSecretVerify(t *testing.T) {
	c := &clock{now: start()}
	a := newPeer(t, 1, c)
	c.add(3 * 365 * day) // b starts long after a
	b := newPeer(t, 1, c)
	for _, pair := range [][2]*pki.Peer{{a, b}, {b, a}} {
		got, err := pair[0].Verify(currentChain(t, pair[1]))
		if err != nil || got != (pki.PeerName{Node: id.Node{1, 7}, Role: "storage", Program: program(), Authority: got.Authority}) || !pair[0].Trusts(got.Authority) {
			t.Errorf("got %v, %v", got, err)
		}
	}
	b.SetRole("front")
	if got, err := a.Verify(currentChain(t, b)); err != nil || got.Role != "front" {
		t.Errorf("after a change of role: %v, %v", got, err)
	}
	if _, err := a.Verify(currentChain(t, newPeer(t, 2, c))); !errors.Is(err, pki.ErrSecretMismatch) {
		t.Errorf("another secret: %v", err)
	}
	if _, err := a.Verify(nil); !errors.Is(err, pki.ErrNotPeer) {
		t.Errorf("no certificate: %v", err)
	}
}

// A presented certificate must be valid for at least half a day, and must expire within a day.
func TestPeerCertificateRenewal(t *testing.T) {
	c := &clock{now: start()}
	a := newPeer(t, 1, c)
	first := currentChain(t, a)
	for range 20 {
		c.add(5 * time.Hour)
		shown := currentChain(t, a)
		if left := shown[0].NotAfter.Sub(c.Now()); left < pki.PeerLifetime/2 || left > pki.PeerLifetime {
			t.Errorf("a certificate that ends in %v", left)
		}
		if _, err := a.Verify(shown); err != nil {
			t.Error(err)
		}
	}
	if _, err := a.Verify(first); !errors.Is(err, pki.ErrPeerCertValidity) {
		t.Errorf("a certificate of four days ago: %v", err)
	}
	c.add(-20 * 365 * day / 4)
	if _, err := a.Verify(currentChain(t, a)); err != nil {
		t.Errorf("after a step back of the clock: %v", err)
	}
}

// Certificates for S3 clients must not be accepted as peer certificates, even if both authorities
// are derived from the same bytes.
func TestServerCertificateRejectedAsPeer(t *testing.T) {
	c := &clock{now: start()}
	s := open(t, config(filepath.Join(t.TempDir(), "certs"), 1, c))
	if _, err := newPeer(t, 1, c).Verify([]*x509.Certificate{leaf(t, s)}); !errors.Is(err, pki.ErrNotPeer) && !errors.Is(err, pki.ErrSecretMismatch) {
		t.Errorf("got %v", err)
	}
}
