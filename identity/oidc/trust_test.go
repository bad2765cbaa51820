package oidc

import (
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"net/http/httptest"
	"testing"
)

// A connection to an IP address has no server name, but the certificate must still match the
// address.
func TestThumbprintKeepsHostCheck(t *testing.T) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	v, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	sum := sha1.Sum(s.Certificate().Raw)
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{s.Certificate()}}
	for host, good := range map[string]bool{"127.0.0.1": true, "example.com": true, "127.0.0.2": false, "example.org": false} {
		if err := v.certificateVerifier(host, []string{hex.EncodeToString(sum[:])})(state); (err == nil) != good {
			t.Errorf("%s: %v", host, err)
		}
	}
}

// Any input must be either rejected or parsed into a token with a subject and no empty claims or
// tags.
func FuzzToken(f *testing.F) {
	f.Add("eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJhIn0.x", `{"iss":"a","sub":"b","aud":["c"],"x":{"y":[1,true,null,[2]]}}`)
	f.Add("a.b.c.d.e", `{"sub":"b","https://aws.amazon.com/tags":[{"principal_tags":{"a":["b"]}}],"https://aws.amazon.com/tags/principal_tags/c":"d"}`)
	f.Add("..", `{"sub":"b","https://aws.amazon.com/tags":[[[]]],"A":1,"a":2}`)
	f.Fuzz(func(t *testing.T, raw, payload string) {
		if issuer, err := UnverifiedIssuer(raw); (err == nil) != (issuer != "") {
			t.Errorf("issuer %q, %v", issuer, err)
		}
		got, err := parseClaims([]byte(payload))
		if err != nil {
			return
		}
		if got.Subject == "" {
			t.Error("accepted a token without a subject")
		}
		for name, values := range got.Claims {
			if len(values) == 0 {
				t.Errorf("%q has no value", name)
			}
		}
		for _, tag := range got.Tags {
			if len(tag.Values) == 0 {
				t.Errorf("tag %q has no value", tag.Key)
			}
		}
	})
}
