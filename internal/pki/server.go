package pki

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/keyfile"
)

// Lifetimes of server certificates.
const (
	Lifetime    = 397 * 24 * time.Hour // the maximum that browsers accept
	RenewBefore = 30 * 24 * time.Hour

	checkInterval = time.Hour // how often a running server checks the certificate
)

// Config configures a Server.
type Config struct {
	Dir    string   // certificate directory; created with mode 0700 if necessary
	Secret []byte   // 32 bytes: the cluster secret, or a key derived from it
	Hosts  []string // names and addresses in addition to loopback; *.name for virtual-hosted-style buckets
	Now    func() time.Time
	Rand   io.Reader // crypto/rand.Reader, except in tests
	Logger *slog.Logger
}

func (c *Config) validate() error {
	switch {
	case c.Dir == "":
		return errors.New("pki: Config.Dir is required")
	case len(c.Secret) != 32:
		return fmt.Errorf("pki: secret must be 32 bytes, got %d", len(c.Secret))
	case c.Now == nil || c.Rand == nil:
		return errors.New("pki: Config.Now and Config.Rand are required")
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Server holds a server's certificate and renews it. It is safe for concurrent use.
type Server struct {
	cfg   Config
	hosts hosts
	ca    *authority

	current atomic.Pointer[activeCert]
	renewal sync.Mutex // held while checking or renewing the certificate
}

// activeCert is the certificate being served.
type activeCert struct {
	tls        *tls.Certificate
	selfIssued bool
	checkAt    time.Time
}

// isCheckDue reports whether checkInterval has passed since the last check, or the clock has been
// set back by more than that.
func (c *activeCert) isCheckDue(now time.Time) bool {
	return !now.Before(c.checkAt) || c.checkAt.Sub(now) > 2*checkInterval
}

// Open loads the certificates from cfg.Dir, creating them if necessary.
func Open(cfg Config) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	h, err := newHosts(cfg.Hosts)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("pki: %w", err)
	}
	s := &Server{cfg: cfg, hosts: h}
	if s.ca, err = openAuthority(s.CAPath(), cfg.Secret, cfg.Now(), cfg.Rand); err != nil {
		return nil, err
	}
	found, err := s.loadFromDisk()
	if err != nil {
		return nil, err
	}
	if found == nil {
		if found, err = s.issue(); err != nil {
			return nil, err
		}
	}
	s.install(found)
	return s, nil
}

// CAPath returns the path of the CA certificate that clients should trust.
func (s *Server) CAPath() string { return filepath.Join(s.cfg.Dir, "ca.pem") }

func (s *Server) certPath() string { return filepath.Join(s.cfg.Dir, "public.crt") }
func (s *Server) keyPath() string  { return filepath.Join(s.cfg.Dir, "private.key") }

// Leaf returns the certificate being served.
func (s *Server) Leaf() *x509.Certificate { return s.current.Load().tls.Leaf }

// IsSelfIssued reports whether the current certificate was issued by the cluster's authority, in
// which case clients need ca.pem.
func (s *Server) IsSelfIssued() bool { return s.current.Load().selfIssued }

// GetCertificate implements tls.Config.GetCertificate. About once an hour, it reloads the
// certificate from disk and, if the certificate is self-issued, renews it when necessary. If
// reloading or renewal fails, the old certificate stays in use.
func (s *Server) GetCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	h := s.current.Load()
	if !h.isCheckDue(s.cfg.Now()) || !s.renewal.TryLock() {
		return h.tls, nil
	}
	defer s.renewal.Unlock()
	if h = s.current.Load(); !h.isCheckDue(s.cfg.Now()) { // Another goroutine has just checked.
		return h.tls, nil
	}
	fresh, err := s.refresh(h)
	if err != nil {
		s.cfg.Logger.LogAttrs(context.Background(), slog.LevelError, "cannot renew the certificate",
			slog.Time("expires", h.tls.Leaf.NotAfter), slog.Any("error", err))
		fresh = h
	}
	s.install(fresh)
	return fresh.tls, nil
}

// refresh returns the certificate to serve from now on. An externally issued certificate on disk
// takes precedence and is never overwritten.
func (s *Server) refresh(current *activeCert) (*activeCert, error) {
	if err := s.ca.renewIfNotYetValid(s.CAPath(), s.cfg.Now(), s.cfg.Rand); err != nil {
		return nil, err
	}
	found, err := s.loadFromDisk()
	if found != nil || err != nil {
		return found, err
	}
	if current.selfIssued && !s.needsRenewal(current.tls.Leaf) {
		return current, nil // The files are missing or do not match. An operator may be replacing them.
	}
	return s.issue()
}

// install starts serving cert. It logs a warning if an externally issued certificate is invalid or
// expires soon.
func (s *Server) install(cert *activeCert) {
	now := s.cfg.Now()
	if !cert.selfIssued {
		c := cert.tls.Leaf
		if fault := ValidityProblem(c, now); fault != "" {
			s.cfg.Logger.LogAttrs(context.Background(), slog.LevelWarn, "clients will reject the certificate: "+fault+"; replace the file, and it will be reloaded within an hour", slog.String("path", s.certPath()))
		} else if c.NotAfter.Sub(now) < RenewBefore {
			s.cfg.Logger.LogAttrs(context.Background(), slog.LevelWarn, "the certificate expires soon; renew it",
				slog.String("path", s.certPath()), slog.Time("expires", c.NotAfter))
		}
	}
	s.current.Store(&activeCert{tls: cert.tls, selfIssued: cert.selfIssued, checkAt: now.Add(checkInterval)})
}

func (s *Server) needsRenewal(c *x509.Certificate) bool {
	now := s.cfg.Now()
	return now.Before(c.NotBefore) || c.NotAfter.Sub(now) < RenewBefore || !s.hosts.coveredBy(c)
}

// loadFromDisk loads the certificate files. It returns nil if there are none, or if they are
// self-issued and must be regenerated.
func (s *Server) loadFromDisk() (*activeCert, error) {
	chain, err := readPEM(s.certPath())
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Lstat(s.keyPath()); err == nil {
			return nil, fmt.Errorf("pki: private key %s has no certificate: %s is missing from the same directory", s.keyPath(), filepath.Base(s.certPath()))
		}
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("pki: read certificate: %w", err)
	}
	leaf, err := parseCert(chain)
	if err != nil {
		return nil, fmt.Errorf("pki: %s: %w", s.certPath(), err)
	}
	own := s.ca.hasIssued(leaf)
	if !own && leaf.Issuer.String() == s.ca.cert.Subject.String() {
		return nil, fmt.Errorf("%w (%s)", ErrForeignCA, s.certPath())
	}
	if own && s.needsRenewal(leaf) {
		return nil, nil
	}
	key, err := keyfile.Read(s.keyPath())
	if own && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("pki: read key: %w", err)
	}
	defer clear(key)
	text := normalizePEM(key)
	defer clear(text)
	pair, err := parseKeyPair(chain, text)
	if own && err != nil {
		return nil, nil // A crash occurred between writing the two files.
	}
	if err != nil {
		return nil, fmt.Errorf("pki: %s and %s: %w", s.certPath(), s.keyPath(), err)
	}
	return &activeCert{tls: &pair, selfIssued: own}, nil
}

// issue generates a key and a certificate, and writes both to disk.
func (s *Server) issue() (*activeCert, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), s.cfg.Rand)
	if err != nil {
		return nil, fmt.Errorf("pki: generate key: %w", err)
	}
	now := s.cfg.Now()
	template := &x509.Certificate{
		Subject:     pkix.Name{Organization: []string{organization}, CommonName: s.hosts.names[0]},
		NotBefore:   now.Add(-clockSkewAllowance),
		NotAfter:    slices.MinFunc([]time.Time{now.Add(Lifetime), s.ca.cert.NotAfter}, time.Time.Compare),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames:    s.hosts.names,
		IPAddresses: s.hosts.ips,

		BasicConstraintsValid: true,
	}
	der, err := signCertificate(s.cfg.Rand, template, s.ca.cert, &key.PublicKey, s.ca.key)
	if err != nil {
		return nil, fmt.Errorf("pki: issue certificate: %w", err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("pki: issue certificate: %w", err)
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})
	defer clear(keyPEM)
	defer clear(pkcs8)
	if err := keyfile.Replace(s.certPath(), certPEM(der), keyfile.Public); err != nil {
		return nil, fmt.Errorf("pki: write certificate: %w", err)
	}
	if err := keyfile.Replace(s.keyPath(), keyPEM, keyfile.Private); err != nil {
		return nil, fmt.Errorf("pki: write key: %w", err)
	}
	pair, err := tls.X509KeyPair(certPEM(der), keyPEM)
	if err != nil {
		return nil, fmt.Errorf("pki: issue certificate: %w", err)
	}
	s.cfg.Logger.LogAttrs(context.Background(), slog.LevelInfo, "issued a certificate",
		slog.Any("names", s.hosts.names), slog.Time("expires", template.NotAfter))
	return &activeCert{tls: &pair, selfIssued: true}, nil
}
