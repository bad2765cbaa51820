package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
)

// Peer certificates are short-lived and exist only in memory. A node renews its certificate after
// half of the certificate's lifetime. Issuing a certificate requires the cluster secret.
const (
	PeerLifetime = 24 * time.Hour

	peerScheme      = "holdfast"
	peerRenewBefore = PeerLifetime / 2
	peerAuthName    = "Holdfast peers"
)

// Errors returned when a peer's certificate is rejected.
var (
	// ErrSecretMismatch means that the certificate was not issued with this cluster's secret.
	ErrSecretMismatch = errors.New("pki: cluster secret mismatch")
	// ErrPeerCertValidity means that the certificate has expired or is not yet valid, according to
	// this node's clock.
	ErrPeerCertValidity = errors.New("pki: the certificate has expired or is not yet valid; check the clocks of both nodes")
	// ErrNotPeer means that the certificate does not identify a node.
	ErrNotPeer = errors.New("pki: not a node certificate")
	// ErrSecretReplaced means that the cluster secret was rotated and this node still has the
	// previous one.
	ErrSecretReplaced = errors.New("pki: this node was started with the previous cluster secret")
	// ErrFormerSecret means that the peer still has the previous cluster secret.
	ErrFormerSecret = fmt.Errorf("%w: the peer still uses the previous cluster secret", ErrSecretMismatch)
)

// PeerConfig configures the identity that this node presents to other nodes.
type PeerConfig struct {
	Secret []byte // 32 bytes, derived from the cluster secret for this purpose only
	Node   id.Node
	Role   string // one word of lower-case letters
	// Program returns the release information to embed in a certificate. It is called for each new
	// certificate.
	Program func() release.Peer
	// HasRoster states that the node exchanges rosters after the handshake; see package roster.
	HasRoster bool
	Now       func() time.Time
	Rand      io.Reader // crypto/rand.Reader, except in tests
}

// Peer holds the certificates that this node presents to other nodes, and the authorities that it
// trusts. These authorities are separate from the one that S3 clients trust. A Peer is safe for
// concurrent use.
type Peer struct {
	cfg PeerConfig

	mu      sync.Mutex
	role    string
	issuers []*issuer
	trusted []trustedAuthority // includes the authorities in issuers
	// acceptIntroductions is true until SetTrust is first called. While it is true, the node also
	// trusts any authority for which the node's own authority has issued an introduction
	// cross-certificate. See PeerTrust.
	acceptIntroductions bool
}

// issuer is an authority with which this node can issue certificates.
type issuer struct {
	*PeerAuthority
	chain [][]byte         // sent after the leaf certificate
	own   *tls.Certificate // nil until issued
}

// PeerName is the identity stated in a peer's certificate.
type PeerName struct {
	Node      id.Node
	Role      string
	Program   release.Peer // zero for release 0.1.0, which omits it
	HasRoster bool         // see PeerConfig
	// Authority is the fingerprint of the issuing authority. See Peer.Trusts.
	Authority string
}

// NewPeer derives the authority and issues the first certificate.
func NewPeer(cfg PeerConfig) (*Peer, error) {
	if cfg.Node == (id.Node{}) {
		return nil, errors.New("pki: PeerConfig.Node is required")
	}
	if err := kind.Require("pki", cfg, "Program", "Now", "Rand"); err != nil {
		return nil, err
	}
	p := &Peer{cfg: cfg, role: cfg.Role}
	p.cfg.Secret = nil
	if err := p.SetTrust(PeerTrust{Own: []OwnAuthority{{Secret: cfg.Secret}}}); err != nil {
		return nil, err
	}
	p.acceptIntroductions = true
	if _, err := p.Certificate(); err != nil {
		return nil, err
	}
	return p, nil
}

// SetRole sets the node role that is stated in future certificates.
func (p *Peer) SetRole(role string) {
	p.mu.Lock()
	p.role = role
	p.mu.Unlock()
	p.Renew()
}

// Renew discards the cached certificates, so that new ones are issued on next use. Call it when the
// result of PeerConfig.Program changes.
func (p *Peer) Renew() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, i := range p.issuers {
		i.own = nil
	}
}

// Certificate returns this node's certificate. The certificate is renewed once half of its lifetime
// has passed.
func (p *Peer) Certificate() (*tls.Certificate, error) {
	return p.selectCertificate(func(*issuer) bool { return true })
}

// selectCertificate returns a certificate from the first issuer for which peerTrusts returns true.
// If there is no such issuer, it uses the default issuer.
func (p *Peer) selectCertificate(peerTrusts func(*issuer) bool) (*tls.Certificate, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.issuers[max(0, slices.IndexFunc(p.issuers, peerTrusts))]
	now := p.cfg.Now()
	if i.own != nil && i.own.Leaf.NotAfter.Sub(now) > peerRenewBefore && !now.Before(i.own.Leaf.NotBefore) {
		return i.own, nil
	}
	fresh, err := p.issue(i.PeerAuthority, now)
	if err != nil {
		return nil, err
	}
	fresh.Certificate = append(fresh.Certificate, i.chain...)
	i.own = fresh
	return fresh, nil
}

func (p *Peer) issue(ca *PeerAuthority, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), p.cfg.Rand)
	if err != nil {
		return nil, fmt.Errorf("pki: generate key: %w", err)
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{Organization: []string{organization}},
		NotBefore:   now.Add(-clockSkewAllowance),
		NotAfter:    now.Add(PeerLifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{{Scheme: peerScheme, Host: p.cfg.Node.String(), Path: "/" + p.role, RawQuery: encodeReleaseQuery(p.cfg.Program(), p.cfg.HasRoster)}},

		BasicConstraintsValid: true,
	}
	der, err := signCertificate(p.cfg.Rand, template, ca.cert, &key.PublicKey, ca.key)
	if err != nil {
		return nil, fmt.Errorf("pki: issue peer certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("pki: issue peer certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, nil
}

// Verify checks the certificate chain that a peer presented in a handshake, and returns the peer's
// identity.
func (p *Peer) Verify(chain []*x509.Certificate) (PeerName, error) {
	if len(chain) == 0 {
		return PeerName{}, ErrNotPeer
	}
	leaf, now := chain[0], p.cfg.Now()
	ca, err := p.findAuthority(chain, now)
	if err != nil {
		return PeerName{}, err
	}
	if now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		return PeerName{}, ErrPeerCertValidity
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate)
	opts := x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	if _, err := leaf.Verify(opts); err != nil {
		return PeerName{}, fmt.Errorf("%w: %w", ErrNotPeer, err)
	}
	name, err := parsePeerName(leaf)
	name.Authority = ca.fingerprint
	return name, err
}
