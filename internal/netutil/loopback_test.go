package netutil

import "testing"

func TestLoopbackDetection(t *testing.T) {
	for host, want := range map[string]bool{
		"localhost": true, "LocalHost": true, "127.0.0.1": true, "127.9.9.9": true, "::1": true, "[::1]": true, "::ffff:127.0.0.1": true,
		"": false, "10.0.0.1": false, "localhost.example.com": false, "::": false, "0.0.0.0": false, "127.0.0.1.example.com": false,
	} {
		if IsLoopbackHost(host) != want {
			t.Errorf("%q: %v", host, !want)
		}
	}
	for address, want := range map[string]bool{"127.0.0.1:80": true, "[::1]:80": true, "[::ffff:127.0.0.1]:80": true, "10.0.0.1:80": false, "127.0.0.1": false, "@": false} {
		if IsLoopbackPeer(address) != want {
			t.Errorf("%q: %v", address, !want)
		}
	}
}
