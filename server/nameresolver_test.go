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

// The name of a replaced pod resolves to its old address for a while. The node must either
// advertise the new address, or stop soon after DNS is updated so that it can advertise it after a
// restart.
func TestReplacedPodDoesNotKeepOldAddress(t *testing.T) {
	local, old := net.IPv4(192, 0, 2, 1), net.IPv4(192, 0, 2, 2)
	for _, c := range []struct {
		name       string
		staleFor   time.Duration
		advertised net.IP
		stops      bool
	}{
		{"cached by Kubernetes", 30 * time.Second, local, false},
		{"stale beyond the timeout", 5 * time.Minute, old, true},
		{"behind NAT", 24 * time.Hour, old, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				r := nameResolver{isLocal: local.Equal, logger: slog.New(slog.DiscardHandler)}
				r.lookup = func(context.Context, string, string) ([]net.IP, error) {
					if time.Since(start) < c.staleFor {
						return []net.IP{old}, nil
					}
					return []net.IP{local}, nil
				}
				ip, err := r.resolve(t.Context(), "node1")
				if err != nil || ip != c.advertised.String() {
					t.Fatalf("advertises %q, %v; want %s", ip, err, c.advertised)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
				defer cancel()
				if err := r.watch(ctx, "node1", ip); errors.Is(err, errStaleAddress) != c.stops {
					t.Errorf("watch returned %v, want a stop: %t", err, c.stops)
				}
			})
		})
	}
}
