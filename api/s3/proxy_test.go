package s3

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
)

func trustLoopback(c *Config) {
	c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
}

func proxiedRequest(name string, values ...string) *http.Request {
	return &http.Request{RemoteAddr: "127.0.0.1:5000", Header: http.Header{name: values}}
}

func TestSourceIPBehindProxy(t *testing.T) {
	s := &Server{}
	trustLoopback(&s.cfg)
	for header, want := range map[string]string{
		"192.0.2.7":                            "192.0.2.7",
		"192.0.2.7:4711":                       "192.0.2.7",
		"2001:db8::1":                          "2001:db8::1",
		"[2001:db8::1]":                        "2001:db8::1",
		"[2001:db8::1]:4711":                   "2001:db8::1",
		"[::ffff:192.0.2.7]:4711":              "192.0.2.7",
		"fe80::1%eth0":                         "fe80::1",
		"junk, 192.0.2.7:4711,\t127.0.0.2:80":  "192.0.2.7",
		"198.51.100.1\n192.0.2.7:1\n127.0.0.2": "192.0.2.7",
		"192.0.2.7, unknown":                   "",
		"192.0.2.7,":                           "",
		"192.0.2.7:http":                       "",
		"[2001:db8::1":                         "",
		"":                                     "",
	} {
		if got := s.sourceIP(proxiedRequest("X-Forwarded-For", strings.Split(header, "\n")...)); got != want {
			t.Errorf("X-Forwarded-For %q: got %q, want %q", header, got, want)
		}
	}
}

func TestForwardedProtoList(t *testing.T) {
	s := &Server{}
	trustLoopback(&s.cfg)
	for header, want := range map[string]bool{
		"https": true, "https, https": true, "HTTPS,https": true, "https\nhttps": true,
		"http": false, "https, http": false, "http, https": false, "https\nhttp": false, "https,": false, "": false,
	} {
		r := proxiedRequest("X-Forwarded-Proto", strings.Split(header, "\n")...)
		if secure, private := s.overTLS(r), s.CanSendSecrets(r); secure != want || private != want {
			t.Errorf("X-Forwarded-Proto %q: overTLS = %t, CanSendSecrets = %t, want %t", header, secure, private, want)
		}
	}
}

func TestDenyBySourceIPBehindProxy(t *testing.T) {
	b := newTestServer(t, trustLoopback).createDocsBucket("k")
	b.wantStatus(204, b.do("PUT", "/docs?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:GetObject",
		"Resource":"arn:aws:s3:::docs/*","Condition":{"IpAddress":{"aws:SourceIp":["192.0.2.0/24","2001:db8::/32"]}}}]}`))
	for client, want := range map[string]int{"192.0.2.7:4711": 403, "[2001:db8::1]:4711": 403, "unknown": 403, "198.51.100.1:4711": 200} {
		if got := b.do("GET", "/docs/k", "", "X-Forwarded-For", client).StatusCode; got != want {
			t.Errorf("GET from %s: got %d, want %d", client, got, want)
		}
	}
}

// FuzzForwardedHeaders checks that text from the client cannot change what a trusted proxy appends.
func FuzzForwardedHeaders(f *testing.F) {
	for _, seed := range []string{"", ",", "192.0.2.7:80", "[2001:db8::1]:80", "[::1", "fe80::1%a,b", "127.0.0.1", "https, https"} {
		f.Add(seed, []byte{192, 0, 2, 7}, uint16(80))
		f.Add(seed, netip.MustParseAddr("2001:db8::1").AsSlice(), uint16(0))
	}
	s := &Server{}
	trustLoopback(&s.cfg)
	f.Fuzz(func(t *testing.T, text string, ip []byte, port uint16) {
		if got := s.sourceIP(proxiedRequest("X-Forwarded-For", text)); got != "" {
			if a, err := netip.ParseAddr(got); err != nil || a.Zone() != "" || a.Is4In6() {
				t.Errorf("X-Forwarded-For %q: got %q, want a plain address or none", text, got)
			}
		}
		if s.overTLS(proxiedRequest("X-Forwarded-Proto", text+", http")) {
			t.Errorf("X-Forwarded-Proto %q hides a hop without TLS", text)
		}
		client, ok := netip.AddrFromSlice(ip)
		if !ok || s.isTrustedProxy(client.Unmap()) {
			return
		}
		for _, hop := range []fmt.Stringer{client, netip.AddrPortFrom(client, port)} {
			header := text + ", " + hop.String()
			if got := s.sourceIP(proxiedRequest("X-Forwarded-For", header)); got != client.Unmap().String() {
				t.Errorf("X-Forwarded-For %q: got %q, want %s", header, got, client.Unmap())
			}
		}
	})
}
