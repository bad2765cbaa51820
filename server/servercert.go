package server

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"holdfast/internal/pki"
)

// purposePKI is the label for deriving the CA key from the root key.
const purposePKI = "pki"

// servingCertificate is the TLS certificate presented to clients. It may be a temporary certificate
// until the root key is known.
type servingCertificate struct {
	current atomic.Pointer[func(*tls.ClientHelloInfo) (*tls.Certificate, error)]
	final   bool
	ca      string // path of the CA certificate; empty for an operator-provided certificate
}

func (c *servingCertificate) getCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	return (*c.current.Load())(hello)
}

// selectCertificate installs the operator's certificate if one is configured. Otherwise it installs
// a certificate issued by the cluster's CA, and returns the path of the CA file that clients must
// trust. The CA cannot issue certificates until the root key is known. Until then,
// selectCertificate installs a temporary certificate, so that /-/live and /-/ready can respond.
func (s *server) selectCertificate() (caPath string, err error) {
	c := &s.certificate
	if c.final {
		return c.ca, nil
	}
	var get func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	switch {
	case s.cfg.TLSCert != "":
		files, err := openCertificateFiles(s.cfg.TLSCert, s.cfg.TLSKey, s.cfg.Domains, s.cfg.Logger)
		if err != nil {
			return "", fmt.Errorf("--tls-cert and --tls-key: %w", err)
		}
		get, c.final = files.getCertificate, true
	case s.cfg.root.IsZero():
		get, err = temporaryCertificate(&s.cfg)
	default:
		get, c.ca, err = issueCertificate(&s.cfg)
		c.final = true
	}
	if err != nil {
		return "", err
	}
	c.current.Store(&get)
	return c.ca, nil
}

// issueCertificate loads or issues a certificate signed by the cluster's CA, whose key is derived
// from the root key.
func issueCertificate(cfg *config) (getCertificate func(*tls.ClientHelloInfo) (*tls.Certificate, error), caPath string, err error) {
	key, err := cfg.root.Derive(purposePKI, 32)
	if err != nil {
		return nil, "", err
	}
	dir := cfg.certsDir()
	config := pki.Config{Dir: dir, Secret: key, Hosts: certificateHosts(cfg), Now: time.Now, Rand: rand.Reader, Logger: cfg.Logger}
	server, err := pki.Open(config)
	for _, files := range [][]string{{"ca.pem"}, {"public.crt", "private.key"}} {
		if !errors.Is(err, pki.ErrForeignCA) || !cfg.newCluster {
			break
		}
		if err = renameStaleCerts(cfg, files); err == nil {
			server, err = pki.Open(config)
		}
	}
	if err != nil {
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w; set --certs-dir to a writable directory", err)
		}
		return nil, "", fmt.Errorf("certificates in %s: %w", dir, err)
	}
	if !server.IsSelfIssued() {
		warnUncoveredDomains(server.Leaf(), cfg.Domains, cfg.Logger)
	}
	return server.GetCertificate, server.CAPath(), nil
}

// renameStaleCerts renames files in --certs-dir that belong to an earlier cluster with a different
// root key.
func renameStaleCerts(cfg *config, files []string) error {
	for _, name := range files {
		path := filepath.Join(cfg.certsDir(), name)
		if err := os.Rename(path, path+".former"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		cfg.Logger.Warn("renamed the previous cluster's certificate; clients must trust the new ca.pem", "path", path+".former")
	}
	return nil
}

// temporaryCertificate returns the certificate that was saved at an earlier start. If there is
// none, it generates a certificate in memory.
func temporaryCertificate(cfg *config) (func(*tls.ClientHelloInfo) (*tls.Certificate, error), error) {
	dir := cfg.certsDir()
	if pair, err := pki.LoadKeyPair(filepath.Join(dir, "public.crt"), filepath.Join(dir, "private.key")); err == nil {
		return func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &pair, nil }, nil
	}
	own, err := pki.NewTemporaryCertificate(certificateHosts(cfg), time.Now(), rand.Reader)
	return func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own, nil }, err
}
