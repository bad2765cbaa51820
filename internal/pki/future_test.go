package pki_test

import (
	"crypto/x509"
	"testing"
	"time"

	"holdfast/internal/pki"
)

// verifyAt checks the served certificate against ca.pem, as a client would at the given time.
func verifyAt(t *testing.T, s *pki.Server, now time.Time) {
	t.Helper()
	roots := x509.NewCertPool()
	if err := pki.AddCertificates(roots, s.CAPath()); err != nil {
		t.Fatal(err)
	}
	if _, err := leaf(t, s).Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now}); err != nil {
		t.Error(err)
	}
}

func TestOpenRenewsCertificatesAfterClockCorrection(t *testing.T) {
	const year = 365 * day
	for name, offsets := range map[string][]time.Duration{
		"first start ahead":  {8 * time.Hour},
		"later start ahead":  {0, 2 * year},
		"later start behind": {0, -56 * year},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, offset := range offsets {
				open(t, config(dir, 1, &clock{now: start().Add(offset)}))
			}
			verifyAt(t, open(t, config(dir, 1, &clock{now: start()})), start())
		})
	}
}

func TestRunningServerRenewsCertificatesAfterClockCorrection(t *testing.T) {
	c := &clock{now: start().Add(8 * time.Hour)}
	s := open(t, config(t.TempDir(), 1, c))
	c.add(-8 * time.Hour)
	leaf(t, s)
	verifyAt(t, s, start())
}
