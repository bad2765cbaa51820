package pki

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"
)

// During a rotation of the cluster secret there are two authorities, and a node may have the key of
// only one of them. Each side of a handshake therefore advertises the authorities that it trusts.
// The client lists them in the TLS server name, and the server lists them as acceptable CAs. If
// possible, the other side presents a certificate from one of these authorities. Otherwise it
// relies on a cross-certificate in its certificate chain. A cross-certificate is a certificate that
// one authority issues for the other.
const (
	// introductionPath is the URI path that marks a certificate as an introduction
	// cross-certificate. The new authority issues this cross-certificate for the previous
	// authority. It lets a node that has only the new secret accept peers that still use the
	// previous secret.
	introductionPath = "/introduction"
	// successorPath is the URI path that marks a certificate as a succession cross-certificate. The
	// previous authority issues this cross-certificate for the new authority. It grants no access,
	// and only lets a node that has the previous secret detect that the secret was rotated.
	successorPath = "/successor"
	crossCertHost = "authority"

	// IntroductionLifetime limits how long a node that has only the new secret accepts peers that
	// still use the previous secret.
	IntroductionLifetime = 7 * 24 * time.Hour

	fingerprintSize = 8
	// sniSuffix turns the list of fingerprints into a host name. It is needed because crypto/tls
	// sends a server name only if it is a host name.
	sniSuffix = ".holdfast"
	// maxChain is the maximum number of certificates examined in a peer's chain.
	maxChain = 4
)

// PeerAuthority is the authority that issues peer certificates for one cluster secret.
type PeerAuthority struct {
	*authority
	fingerprint string
}

// NewPeerAuthority derives an authority from secret. The secret must be a 32-byte key that is
// derived from the cluster secret and used for no other purpose.
func NewPeerAuthority(secret []byte, now time.Time, rand io.Reader) (*PeerAuthority, error) {
	if len(secret) != 32 {
		return nil, fmt.Errorf("pki: secret must be 32 bytes, got %d", len(secret))
	}
	key, err := deriveAuthorityKey(secret)
	if err != nil {
		return nil, err
	}
	a := &authority{key: key}
	// Backdate the certificate by several years. It is never renewed while the process runs, so it
	// must stay valid if the clock jumps.
	if err := a.selfSign(peerAuthName, now.Add(-caLifetime/2), rand); err != nil {
		return nil, err
	}
	return &PeerAuthority{a, fingerprint(a.cert)}, nil
}

// fingerprint returns a public identifier for an authority. Names cannot serve this purpose,
// because all peer authorities have the same name.
func fingerprint(ca *x509.Certificate) string {
	sum := sha256.Sum256(ca.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:fingerprintSize])
}

// trustedAuthority is an authority whose certificates are accepted.
type trustedAuthority struct {
	*x509.Certificate
	fingerprint string
}

// Certificate returns the authority's DER-encoded certificate. The certificate is enough to verify
// peers, but not to issue certificates.
func (a *PeerAuthority) Certificate() []byte { return a.cert.Raw }

// IssueIntroduction returns a cross-certificate for the previous authority, signed by this
// authority. With this cross-certificate, nodes that have only the new secret can trust the
// previous authority.
func (a *PeerAuthority) IssueIntroduction(previous *PeerAuthority, now time.Time, rand io.Reader) ([]byte, error) {
	return a.crossSign(previous, introductionPath, now, IntroductionLifetime, rand)
}

// IssueSuccession returns a cross-certificate, signed by this authority, which states that
// successor replaces this authority.
func (a *PeerAuthority) IssueSuccession(successor *PeerAuthority, now time.Time, rand io.Reader) ([]byte, error) {
	return a.crossSign(successor, successorPath, now, caLifetime, rand)
}

func (a *PeerAuthority) crossSign(subject *PeerAuthority, path string, now time.Time, lifetime time.Duration, rand io.Reader) ([]byte, error) {
	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{organization}, CommonName: peerAuthName},
		NotBefore:             now.Add(-clockSkewAllowance),
		NotAfter:              now.Add(lifetime),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
		// crypto/x509 omits this field if the issuer and subject names are equal
		AuthorityKeyId: a.cert.SubjectKeyId,
		URIs:           []*url.URL{{Scheme: peerScheme, Host: crossCertHost, Path: path}},
	}
	der, err := signCertificate(rand, template, a.cert, &subject.key.PublicKey, a.key)
	if err != nil {
		return nil, fmt.Errorf("pki: issue cross-certificate: %w", err)
	}
	return der, nil
}

// PeerTrust specifies which certificates a node presents and accepts.
//
// Until SetTrust is called, a node issues certificates from a single authority. It also trusts any
// authority for which this authority has issued an introduction cross-certificate. This is
// necessary because the node may have been started with the new secret while other nodes still use
// the previous secret.
type PeerTrust struct {
	// Own lists the authorities with which this node can issue certificates. If a peer advertises
	// none of them, the first authority is used.
	Own []OwnAuthority
	// Accepted lists the DER certificates of authorities that this node trusts, but whose private
	// keys it does not have.
	Accepted [][]byte
}

// OwnAuthority is an authority for which this node holds the private key.
type OwnAuthority struct {
	Secret     []byte   // see NewPeerAuthority
	CrossCerts [][]byte // sent along with each certificate issued under this authority
}

// SetTrust replaces the authorities that the node uses and accepts.
func (p *Peer) SetTrust(trust PeerTrust) error {
	if len(trust.Own) == 0 {
		return errors.New("pki: PeerTrust.Own must not be empty")
	}
	var issuers []*issuer
	var accepted []trustedAuthority
	for _, o := range trust.Own {
		a, err := NewPeerAuthority(o.Secret, p.cfg.Now(), p.cfg.Rand)
		if err != nil {
			return err
		}
		issuers, accepted = append(issuers, &issuer{PeerAuthority: a, chain: o.CrossCerts}), append(accepted, trustedAuthority{a.cert, a.fingerprint})
	}
	for _, der := range trust.Accepted {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("pki: parse authority certificate: %w", err)
		}
		accepted = append(accepted, trustedAuthority{c, fingerprint(c)})
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.issuers, p.trusted, p.acceptIntroductions = issuers, accepted, false
	return nil
}

// Trusts reports whether the authority with the given fingerprint is currently trusted. Until
// SetTrust is called, it returns true for every fingerprint, so that authorities introduced by a
// cross-certificate remain trusted.
func (p *Peer) Trusts(authority string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.acceptIntroductions || slices.ContainsFunc(p.trusted, func(c trustedAuthority) bool { return c.fingerprint == authority })
}

// ServerName returns the TLS server name that this node sends as a client. The name encodes the
// fingerprints of the authorities that the node trusts.
func (p *Peer) ServerName() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var marks []string
	for _, c := range p.trusted {
		marks = append(marks, c.fingerprint)
	}
	return strings.Join(marks, ".") + sniSuffix
}

// Authorities returns the acceptable CAs that this node advertises as a server. Because crypto/tls
// sends only the subject of each CA, the pool contains placeholder certificates. The subject of
// each placeholder is the fingerprint of a trusted authority. The pool is not used for
// verification.
func (p *Peer) Authorities() *x509.CertPool {
	p.mu.Lock()
	defer p.mu.Unlock()
	pool := x509.NewCertPool()
	for _, c := range p.trusted {
		pool.AddCert(&x509.Certificate{Raw: []byte(c.fingerprint), RawSubject: encodeSubject(c.fingerprint)})
	}
	return pool
}

func encodeSubject(name string) []byte {
	b, err := asn1.Marshal(pkix.Name{CommonName: name}.ToRDNSequence())
	if err != nil { // An alphanumeric name can always be encoded.
		panic(err)
	}
	return b
}

// ServerCertificate implements tls.Config.GetCertificate.
func (p *Peer) ServerCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	marks := strings.Split(strings.TrimSuffix(hello.ServerName, sniSuffix), ".")
	return p.selectCertificate(func(i *issuer) bool { return slices.Contains(marks, i.fingerprint) })
}

// ClientCertificate implements tls.Config.GetClientCertificate.
func (p *Peer) ClientCertificate(req *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	return p.selectCertificate(func(i *issuer) bool {
		return slices.ContainsFunc(req.AcceptableCAs, func(name []byte) bool { return string(name) == string(encodeSubject(i.fingerprint)) })
	})
}

// findAuthority returns the trusted authority that issued a peer's certificate.
func (p *Peer) findAuthority(chain []*x509.Certificate, now time.Time) (trustedAuthority, error) {
	p.mu.Lock()
	known, issuers, introductions := p.trusted, p.issuers, p.acceptIntroductions
	p.mu.Unlock()
	leaf := chain[0]
	signer := func(c *x509.Certificate) int {
		return slices.IndexFunc(known, func(ca trustedAuthority) bool { return c.CheckSignatureFrom(ca.Certificate) == nil })
	}
	if n := signer(leaf); n >= 0 {
		return known[n], nil
	}
	for _, v := range chain[1:min(len(chain), maxChain)] {
		if signer(v) < 0 || leaf.CheckSignatureFrom(v) != nil || len(v.URIs) != 1 || v.URIs[0].Host != crossCertHost || now.After(v.NotAfter) {
			continue
		}
		switch v.URIs[0].Path {
		case successorPath:
			return trustedAuthority{}, ErrSecretReplaced
		case introductionPath:
			if introductions {
				return trustedAuthority{v, fingerprint(v)}, nil
			}
		}
	}
	// Check whether the peer uses the previous authority, which signed one of our
	// cross-certificates.
	for _, i := range issuers {
		for _, der := range i.chain {
			if v, err := x509.ParseCertificate(der); err == nil && len(leaf.AuthorityKeyId) > 0 && string(v.AuthorityKeyId) == string(leaf.AuthorityKeyId) {
				return trustedAuthority{}, ErrFormerSecret
			}
		}
	}
	return trustedAuthority{}, ErrSecretMismatch
}
