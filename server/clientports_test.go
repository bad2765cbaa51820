//go:build integration

package server_test

import (
	"net"
	"net/http"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

func TestConsoleAddressServesConsole(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Console, f.Config.ConsoleAddress = true, l.Addr().String()
	f.Config.Sockets.Listen = func(address string) (net.Listener, error) {
		if address == f.Config.ConsoleAddress {
			return l, nil
		}
		return net.Listen("tcp", address)
	}
	if code, _ := f.Start(t).Fetch(t, "https://"+f.Config.ConsoleAddress+"/-/console/"); code != http.StatusOK {
		t.Errorf("got status %d", code)
	}
}
