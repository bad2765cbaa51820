package targets

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/internal/testsupport/metatest"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// schemeSpellings returns the TLS scheme of a kind in lower, upper and title case.
func schemeSpellings(kind string) []string {
	secure := schemes[kind][1]
	return []string{secure, strings.ToUpper(secure), strings.ToUpper(secure[:1]) + secure[1:]}
}

// TestUpperCaseSchemeUsesTLS checks that a TLS address performs a handshake with the target's CA
// regardless of the scheme's case, even if an earlier release stored it unnormalized.
func TestUpperCaseSchemeUsesTLS(t *testing.T) {
	ts := httptest.NewUnstartedServer(http.NotFoundHandler()) // used only for its certificate
	ts.StartTLS()
	defer ts.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ts.Certificate().Raw}))
	for _, kind := range []string{Webhook, Kafka, NATS, AMQP, Redis} {
		for _, scheme := range schemeSpellings(kind) {
			for _, stored := range []bool{false, true} {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				trusted := make(chan bool, 1)
				go func() {
					c, err := l.Accept()
					if err != nil {
						trusted <- false
						return
					}
					defer c.Close()
					if kind == NATS { // a NATS server sends INFO before the handshake
						_, _ = c.Write([]byte("INFO {\"tls_required\":true,\"max_payload\":1000}\r\n"))
					}
					trusted <- tls.Server(c, ts.TLS).Handshake() == nil
				}()
				target := Target{Name: "x", Kind: kind, URL: scheme + "://" + l.Addr().String(), CA: ca, Core: kind == NATS}
				if kind != Webhook {
					target.Topic = "t"
				}
				one := newTestTargets(t, metatest.New(1), newClusterSecret(t), &fakeOutboxes{})
				if stored {
					text, err := json.Marshal(target)
					if err != nil {
						t.Fatal(err)
					}
					_, err = one.cfg.Metadata.Apply(t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDocuments{
						PutDocuments: &metapb.PutDocuments{Changes: []*metapb.DocumentChange{{Collection: collection, Name: "x", Value: text}}}}})
					if err != nil {
						t.Fatal(err)
					}
				} else if _, err := one.Add(t.Context(), target, Credentials{User: "me", Password: "the-password"}); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithCancel(t.Context())
				tested := make(chan error, 1)
				go func() { tested <- one.Test(ctx, "x", &metapb.EventSource{Bucket: "b"}) }()
				if !<-trusted {
					t.Errorf("%s, stored by an earlier version %v: there was no handshake that trusts the CA", scheme, stored)
				}
				cancel()
				l.Close()
				if <-tested == nil {
					t.Error("the test event succeeded although the server never responded")
				}
			}
		}
	}
}
