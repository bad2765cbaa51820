package pki_test

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"

	"holdfast/internal/pki"
)

// rotation holds the authorities and cross-certificates for a rotation from secret 1 to secret 2.
type rotation struct {
	former, next            *pki.PeerAuthority
	introduction, successor []byte
}

func rotate(t *testing.T, c *clock) (r rotation) {
	t.Helper()
	var err error
	made := func(secret byte) *pki.PeerAuthority {
		a, e := pki.NewPeerAuthority(bytes.Repeat([]byte{secret}, 32), c.Now(), rand.Reader)
		err = errors.Join(err, e)
		return a
	}
	r.former, r.next = made(1), made(2)
	if err == nil {
		r.introduction, err = r.next.IssueIntroduction(r.former, c.Now(), rand.Reader)
	}
	if err == nil {
		r.successor, err = r.former.IssueSuccession(r.next, c.Now(), rand.Reader)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func ownAuthority(secret byte, crossCerts ...[]byte) pki.OwnAuthority {
	return pki.OwnAuthority{Secret: bytes.Repeat([]byte{secret}, 32), CrossCerts: crossCerts}
}

// simulateHandshake exchanges and verifies certificates between a client and a server, without TLS.
func simulateHandshake(t *testing.T, client, server *pki.Peer) (clientErr, serverErr error) {
	t.Helper()
	shown, err := server.ServerCertificate(&tls.ClientHelloInfo{ServerName: client.ServerName()})
	if err != nil {
		t.Fatal(err)
	}
	answer, err := client.ClientCertificate(&tls.CertificateRequestInfo{AcceptableCAs: server.Authorities().Subjects()}) //nolint:staticcheck // it is no pool of the system
	if err != nil {
		t.Fatal(err)
	}
	_, clientErr = client.Verify(parseChain(t, shown))
	_, serverErr = server.Verify(parseChain(t, answer))
	return clientErr, serverErr
}

func parseChain(t *testing.T, c *tls.Certificate) (chain []*x509.Certificate) {
	t.Helper()
	for _, der := range c.Certificate {
		x, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		chain = append(chain, x)
	}
	return chain
}

// The table covers every pair of node states that can coexist during a rotation.
func TestHandshakesDuringSecretRotation(t *testing.T) {
	c := &clock{now: start()}
	r := rotate(t, c)
	with := func(secret byte, trust *pki.PeerTrust) *pki.Peer {
		p := newPeer(t, secret, c)
		if trust != nil {
			if err := p.SetTrust(*trust); err != nil {
				t.Fatal(err)
			}
		}
		return p
	}
	nodes := map[string]*pki.Peer{
		"was down":       with(1, &pki.PeerTrust{Own: []pki.OwnAuthority{ownAuthority(1)}}),
		"former secret":  with(1, &pki.PeerTrust{Own: []pki.OwnAuthority{ownAuthority(1, r.introduction)}, Accepted: [][]byte{r.next.Certificate()}}),
		"both":           with(2, &pki.PeerTrust{Own: []pki.OwnAuthority{ownAuthority(1, r.introduction), ownAuthority(2, r.successor)}}),
		"new and joins":  with(2, nil),
		"former dropped": with(2, &pki.PeerTrust{Own: []pki.OwnAuthority{ownAuthority(2, r.successor)}}),
	}
	for _, test := range []struct {
		client, server     string
		ofClient, ofServer error
	}{
		{"was down", "was down", nil, nil},
		{"was down", "former secret", nil, nil},
		{"former secret", "was down", nil, nil},
		{"was down", "both", nil, nil},
		{"both", "was down", nil, nil},
		{"former secret", "both", nil, nil},
		{"both", "former secret", nil, nil},
		{"new and joins", "former secret", nil, nil},
		{"new and joins", "both", nil, nil},
		{"new and joins", "former dropped", nil, nil},
		{"both", "former dropped", nil, nil},
		{"former dropped", "both", nil, nil},
		// until the server learns of the rotation
		{"new and joins", "was down", pki.ErrSecretMismatch, pki.ErrSecretMismatch},
		{"was down", "former dropped", pki.ErrSecretReplaced, pki.ErrFormerSecret},
		{"former secret", "former dropped", nil, pki.ErrFormerSecret},
		{"former dropped", "former secret", pki.ErrFormerSecret, nil},
	} {
		ofClient, ofServer := simulateHandshake(t, nodes[test.client], nodes[test.server])
		if !errors.Is(ofClient, test.ofClient) || !errors.Is(ofServer, test.ofServer) {
			t.Errorf("%s calls %s: %v and %v, want %v and %v", test.client, test.server, ofClient, ofServer, test.ofClient, test.ofServer)
		}
	}
	c.add(pki.IntroductionLifetime + day)
	if ofClient, _ := simulateHandshake(t, nodes["new and joins"], nodes["former secret"]); !errors.Is(ofClient, pki.ErrSecretMismatch) {
		t.Errorf("an introduction that has ended: %v", ofClient)
	}
}

// An untrusted authority cannot introduce itself.
func TestForgedCrossCertsRejected(t *testing.T) {
	c := &clock{now: start()}
	r := rotate(t, c)
	foreign, err := pki.NewPeerAuthority(bytes.Repeat([]byte{3}, 32), c.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	forged, err := foreign.IssueIntroduction(foreign, c.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for name, crossCerts := range map[string][][]byte{"own": {forged}, "of another": {r.introduction}, "both": {forged, r.introduction}} {
		p := newPeer(t, 3, c)
		if err := p.SetTrust(pki.PeerTrust{Own: []pki.OwnAuthority{ownAuthority(3, crossCerts...)}}); err != nil {
			t.Fatal(err)
		}
		if ofClient, _ := simulateHandshake(t, newPeer(t, 2, c), p); !errors.Is(ofClient, pki.ErrSecretMismatch) {
			t.Errorf("an introduction, %s: %v", name, ofClient)
		}
	}
}
