package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"os"
	"time"

	"holdfast/internal/keyfile"
)

const (
	organization       = "Holdfast"
	caInfo             = "holdfast/ca/v1"
	caLifetime         = 20 * 365 * 24 * time.Hour
	clockSkewAllowance = time.Hour // Certificates are backdated to tolerate slow client clocks.
)

// ErrForeignCA is returned if the certificate files belong to another cluster.
var ErrForeignCA = errors.New("pki: the certificates belong to another cluster; remove ca.pem, public.crt and private.key to generate new ones")

// authority is the cluster's certificate authority.
type authority struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

// deriveAuthorityKey derives the authority's key from secret. With probability 2^-32, the derived
// scalar exceeds the order of the curve. In that case, the derivation is repeated with an
// incremented counter.
func deriveAuthorityKey(secret []byte) (*ecdsa.PrivateKey, error) {
	for n := range 16 {
		scalar, err := hkdf.Key(sha256.New, secret, nil, fmt.Sprintf("%s/%d", caInfo, n), 32)
		if err != nil {
			return nil, fmt.Errorf("pki: derive CA key: %w", err)
		}
		key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
		clear(scalar)
		if err == nil {
			return key, nil
		}
	}
	return nil, errors.New("pki: cannot derive a key from this secret")
}

// openAuthority loads ca.pem, or creates it if it does not exist.
func openAuthority(path string, secret []byte, now time.Time, rand io.Reader) (*authority, error) {
	key, err := deriveAuthorityKey(secret)
	if err != nil {
		return nil, err
	}
	a := &authority{key: key}
	b, err := readPEM(path)
	switch {
	case err == nil:
		if err := a.loadCert(path, b, now); err != nil {
			return nil, err
		}
		return a, a.renewIfNotYetValid(path, now, rand)
	case !errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("pki: read CA certificate: %w", err)
	}
	return a, a.createCert(path, now, rand)
}

func (a *authority) loadCert(path string, pemData []byte, now time.Time) (err error) {
	if a.cert, err = parseCert(pemData); err != nil {
		return fmt.Errorf("pki: %s: %w", path, err)
	}
	if !a.key.PublicKey.Equal(a.cert.PublicKey) {
		return fmt.Errorf("%w (%s)", ErrForeignCA, path)
	}
	if now.After(a.cert.NotAfter) {
		return fmt.Errorf("pki: %s expired on %s; remove it to generate a new one", path, a.cert.NotAfter.Format(time.DateOnly))
	}
	return nil
}

// renewIfNotYetValid replaces a CA certificate that was created while the clock was ahead. The key
// and the name stay the same, so clients can use the old certificate once it becomes valid.
func (a *authority) renewIfNotYetValid(path string, now time.Time, rand io.Reader) error {
	if !now.Before(a.cert.NotBefore) {
		return nil
	}
	renewed := *a
	if err := renewed.createCert(path, now, rand); err != nil {
		return err
	}
	a.cert = renewed.cert
	return nil
}

func (a *authority) createCert(path string, now time.Time, rand io.Reader) error {
	if err := a.selfSign("Holdfast cluster CA", now, rand); err != nil {
		return err
	}
	if err := keyfile.Replace(path, certPEM(a.cert.Raw), keyfile.Public); err != nil {
		return fmt.Errorf("pki: write CA certificate: %w", err)
	}
	return nil
}

// selfSign creates the authority's self-signed certificate.
func (a *authority) selfSign(commonName string, now time.Time, rand io.Reader) error {
	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{organization}, CommonName: commonName},
		NotBefore:             now.Add(-clockSkewAllowance),
		NotAfter:              now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	// Never shorten the validity of a certificate that is renewed, because the clock may be behind.
	if a.cert != nil && a.cert.NotAfter.After(template.NotAfter) {
		template.NotAfter = a.cert.NotAfter
	}
	der, err := signCertificate(rand, template, template, &a.key.PublicKey, a.key)
	if err != nil {
		return fmt.Errorf("pki: create CA certificate: %w", err)
	}
	if a.cert, err = x509.ParseCertificate(der); err != nil {
		return fmt.Errorf("pki: create CA certificate: %w", err)
	}
	return nil
}

// hasIssued reports whether the authority signed c.
func (a *authority) hasIssued(c *x509.Certificate) bool { return c.CheckSignatureFrom(a.cert) == nil }

// signCertificate is like x509.CreateCertificate, but first gives template a random serial number.
func signCertificate(rand io.Reader, template, parent *x509.Certificate, subject *ecdsa.PublicKey, signer *ecdsa.PrivateKey) ([]byte, error) {
	var b [16]byte
	if _, err := io.ReadFull(rand, b[:]); err != nil {
		return nil, fmt.Errorf("read random bytes: %w", err)
	}
	b[0] = b[0]&0x7f | 0x40 // make the serial number positive and exactly 16 bytes long
	template.SerialNumber = new(big.Int).SetBytes(b[:])
	return x509.CreateCertificate(rand, template, parent, subject, signer)
}

func certPEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: der})
}

// parseCert parses the first certificate of a PEM file.
func parseCert(b []byte) (*x509.Certificate, error) {
	all, err := parseCerts(b)
	if err != nil {
		return nil, err
	}
	return all[0], nil
}
