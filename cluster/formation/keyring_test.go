package formation

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/proto/formpb"
)

// helloStubs is a Caller that maps each address to its Hello response.
type helloStubs map[string]func() (*formpb.Hello, error)

func (s helloStubs) Hello(_ context.Context, address string, _ *formpb.Hello) (*formpb.Hello, error) {
	return s[address]()
}
func (helloStubs) Accept(context.Context, string, *formpb.Plan) (*formpb.Outcome, error) {
	return nil, errors.New("not asked")
}
func (helloStubs) Decide(context.Context, string, *formpb.Decision) (*formpb.Outcome, error) {
	return nil, errors.New("not asked")
}

// TestAwaitKeyring checks that AwaitKeyring retries until a node has the keyring, and fails if all
// reachable nodes have a different secret.
func TestAwaitKeyring(t *testing.T) {
	cluster := id.Cluster{9}
	refuses := func() (*formpb.Hello, error) { return nil, fmt.Errorf("handshake: %w", rpc.ErrSecret) }
	away := func() (*formpb.Hello, error) { return nil, errors.New("connection refused") }
	knows := func(after time.Duration) func() (*formpb.Hello, error) {
		var since time.Time
		return func() (*formpb.Hello, error) {
			if since.IsZero() {
				since = time.Now()
			}
			h := &formpb.Hello{Self: &formpb.Info{Id: make([]byte, id.Size)}, Cluster: cluster[:]}
			if time.Since(since) >= after {
				h.Keyring = []byte("sealed")
			}
			return h, nil
		}
	}
	for name, test := range map[string]struct {
		nodes helloStubs
		want  error
	}{
		"at once":               {helloStubs{"a:1": away, "b:1": knows(0)}, nil},
		"after a while":         {helloStubs{"a:1": refuses, "b:1": knows(time.Minute)}, nil},
		"only another secret":   {helloStubs{"a:1": refuses, "b:1": away}, rpc.ErrSecret},
		"none until the end":    {helloStubs{"a:1": away}, context.DeadlineExceeded},
		"nobody was named":      {helloStubs{}, context.DeadlineExceeded},
		"one of another secret": {helloStubs{"a:1": refuses, "b:1": knows(0)}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := Config{Self: Self{ID: id.Node{1}, PeerAddress: "self:1"}, Cluster: cluster, Caller: test.nodes}
			for a := range test.nodes {
				c.Join = append(c.Join, a)
			}
			f, err := New(c)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			var got string
			err = f.AwaitKeyring(ctx, cluster, func(b []byte) error { got = string(b); return nil })
			if !errors.Is(err, test.want) || (err == nil) != (got == "sealed") {
				t.Errorf("%s: %q, %v", name, got, err)
			}
		})
	}
}
