package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestOwnNameIsRetriedUntilLocal(t *testing.T) {
	local, other := net.IPv4(192, 0, 2, 1), net.IPv4(192, 0, 2, 2)
	for _, final := range []net.IP{local, other} { // a replaced pod, and NAT
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			r := nameResolver{isLocal: local.Equal, logger: slog.New(slog.DiscardHandler)}
			r.lookup = func(context.Context, string, string) ([]net.IP, error) {
				switch age := time.Since(start); {
				case age < time.Minute:
					return nil, errors.New("no such host")
				case age < 90*time.Second:
					return []net.IP{other}, nil
				}
				return []net.IP{final}, nil
			}
			if got, err := r.resolve(t.Context(), "node1"); err != nil || got != final.String() {
				t.Errorf("got %q, %v; want %s", got, err, final)
			}
		})
	}
}
