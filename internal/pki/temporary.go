package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"time"
)

// temporaryLifetime is the lifetime of a temporary certificate. It is longer than any node will
// wait for its cluster to form.
const temporaryLifetime = 10 * 365 * 24 * time.Hour

// NewTemporaryCertificate returns a self-signed certificate for a node whose cluster has not formed
// yet. The certificate is never stored, because a container may have no writable directory.
func NewTemporaryCertificate(hosts []string, now time.Time, rand io.Reader) (*tls.Certificate, error) {
	h, err := newHosts(hosts)
	if err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand)
	if err != nil {
		return nil, fmt.Errorf("pki: generate key: %w", err)
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{organization}, CommonName: "Holdfast, before there is a cluster"},
		NotBefore: now.Add(-clockSkewAllowance), NotAfter: now.Add(temporaryLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames: h.names, IPAddresses: h.ips,
	}
	der, err := signCertificate(rand, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("pki: create temporary certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
