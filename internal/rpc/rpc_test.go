package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/rpc"
	"holdfast/internal/sim"
	"holdfast/internal/testsupport/rpctest"
)

const (
	greet = "/test.Example/Greet"
	hello = "/test.Example/Hello"
	echo  = "/test.Example/Echo"
	hang  = "/test.Example/Hang"
)

// example is a test service.
type example struct {
	hold    chan struct{}
	entered chan struct{} // if not nil, signaled by each call to hang
}

func (e *example) greet(ctx context.Context, q *wrapperspb.StringValue) (*wrapperspb.StringValue, error) {
	p, ok := rpc.PeerFromContext(ctx)
	if _, bounded := ctx.Deadline(); !ok || !bounded {
		return nil, errors.New("no peer or no deadline")
	}
	switch q.Value {
	case "":
		return nil, fmt.Errorf("example: %w", kind.New(kind.InvalidArgument, "no name"))
	case "long":
		return nil, kind.New(kind.NoSuchKey, "%s", strings.Repeat("ä€", 1000))
	case "raw":
		return nil, kind.New(kind.NoSuchKey, "key %s", "\xff\xfe")
	case "panic":
		panic("at the disco")
	}
	return wrapperspb.String("hello " + q.Value + " from " + p.Node.String() + " " + p.Role.String()), nil
}

func (e *example) echo(_ context.Context, q *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
	return q, nil
}

func (e *example) hang(ctx context.Context, q *wrapperspb.StringValue) (*wrapperspb.StringValue, error) {
	if e.entered != nil {
		e.entered <- struct{}{}
	}
	select {
	case <-e.hold:
	case <-ctx.Done():
	}
	return q, ctx.Err()
}

func desc() *grpc.ServiceDesc {
	return &grpc.ServiceDesc{
		ServiceName: "test.Example",
		HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			rpc.Unary("Greet", (*example).greet), rpc.Unary("Hello", (*example).greet), rpc.Unary("Echo", (*example).echo), rpc.Unary("Hang", (*example).hang),
		},
	}
}

func roles() map[string]rpc.Roles {
	return map[string]rpc.Roles{"Greet": rpc.Members, "Hello": rpc.Anyone, "Echo": rpc.Storage, "Hang": rpc.Members}
}

// serve starts a node with the example service.
func serve(t testing.TB, edit func(*rpc.Config)) (*rpctest.Node, *example) {
	t.Helper()
	n, e := rpctest.New(t, edit), &example{hold: make(chan struct{})}
	if err := n.Server.Handle(desc(), e, roles()); err != nil {
		t.Fatal(err)
	}
	return n.Serve(t), e
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func callString(t testing.TB, from, to *rpctest.Node, method, name string) (string, error) {
	a, err := rpc.Call[wrapperspb.StringValue](testContext(t), from.Pool.Conn(to.Address), method, wrapperspb.String(name))
	return a.GetValue(), err
}

func TestCallWithinCluster(t *testing.T) {
	a, _ := serve(t, nil)
	b := rpctest.New(t, func(c *rpc.Config) { c.Role = rpc.Front })
	if got, err := callString(t, b, a, greet, "ada"); err != nil || got != "hello ada from "+b.Identity.Node().String()+" front" {
		t.Errorf("%q, %v", got, err)
	}
	// A call without a deadline gets the default.
	if _, err := rpc.Call[wrapperspb.StringValue](context.Background(), b.Pool.Conn(a.Address), greet, wrapperspb.String("x")); err != nil {
		t.Error(err)
	}
}

func TestErrorKindPreserved(t *testing.T) {
	a, _ := serve(t, nil)
	_, err := callString(t, a, a, greet, "")
	if !kind.Is(err, kind.InvalidArgument) || !strings.Contains(err.Error(), "example: no name") || errors.Is(err, rpc.ErrNotSent) {
		t.Errorf("%v of kind %d", err, kind.Of(err))
	}
}

// gRPC drops the details of a status whose message is not valid UTF-8.
func TestKindsSurviveAnyErrorText(t *testing.T) {
	a, _ := serve(t, nil)
	for name, want := range map[string]string{"long": "ä€ä€", "raw": "key \uFFFD"} {
		_, err := callString(t, a, a, greet, name)
		if !kind.Is(err, kind.NoSuchKey) || !strings.Contains(err.Error(), want) || !utf8.ValidString(err.Error()) {
			t.Errorf("%s: %.80v of kind %d", name, err, kind.Of(err))
		}
	}
}

func TestSecretMismatchRejected(t *testing.T) {
	a, _ := serve(t, nil)
	b := rpctest.New(t, func(c *rpc.Config) { c.Secret = rpctest.Secret(t, 9) })
	_, err := callString(t, b, a, hello, "ada")
	if !errors.Is(err, rpc.ErrSecret) || !errors.Is(err, rpc.ErrNotSent) || !kind.Is(err, kind.Unavailable) || !strings.Contains(err.Error(), "different cluster secret") {
		t.Errorf("got %v", err)
	}
	for name, n := range map[string]*rpctest.Node{"server": a, "client": b} {
		waitFor(t, name+"'s log", func() bool { return strings.Contains(n.Log.String(), "different cluster secret") })
	}
}

func TestClusterMismatchRejected(t *testing.T) {
	a, _ := serve(t, nil)
	b := rpctest.New(t, func(c *rpc.Config) { c.Cluster = func() id.Cluster { return id.Cluster{2} } })
	for range 3 {
		_, err := callString(t, b, a, hello, "ada")
		if !errors.Is(err, rpc.ErrCluster) || !kind.Is(err, kind.Unavailable) || !strings.Contains(err.Error(), "belongs to cluster 02") {
			t.Errorf("got %v", err)
		}
	}
	for name, n := range map[string]*rpctest.Node{"server": a, "client": b} {
		if log := n.Log.String(); strings.Count(log, "but this node belongs to cluster") != 1 {
			t.Errorf("the %s's log: %s", name, log)
		}
	}
}

func TestMethodRolesEnforced(t *testing.T) {
	a, _ := serve(t, nil)
	front := rpctest.New(t, func(c *rpc.Config) { c.Role = rpc.Front })
	if _, err := rpc.Call[wrapperspb.BytesValue](testContext(t), front.Pool.Conn(a.Address), echo, wrapperspb.Bytes(nil)); !errors.Is(err, rpc.ErrRole) || !strings.Contains(a.Log.String(), "not allowed for a node in role") {
		t.Errorf("got %v", err)
	}
	forming := rpctest.New(t, func(c *rpc.Config) { c.Role, c.Cluster = rpc.Forming, func() id.Cluster { return id.Cluster{} } })
	if _, err := callString(t, forming, a, greet, "x"); !errors.Is(err, rpc.ErrRefused) {
		t.Errorf("a node without a cluster: %v", err)
	}
	if got, err := callString(t, forming, a, hello, "x"); err != nil || !strings.HasSuffix(got, " forming") {
		t.Errorf("a node without a cluster says hello: %q, %v", got, err)
	}
	if err := forming.Identity.SetRole(rpc.Storage); err != nil {
		t.Fatal(err)
	}
	if got, err := callString(t, forming, a, hello, "x"); err != nil || !strings.HasSuffix(got, " storage") {
		t.Errorf("the role after it changed: %q, %v", got, err)
	}
	n := rpctest.New(t, nil)
	missing := roles()
	delete(missing, "Hang")
	if err := n.Server.Handle(desc(), &example{}, missing); err == nil {
		t.Error("a method without roles was registered")
	}
	streams := desc()
	streams.Streams = []grpc.StreamDesc{{StreamName: "Copy"}}
	if err := n.Server.Handle(streams, &example{}, roles()); err == nil {
		t.Error("a stream without roles was registered")
	}
}

func TestHandlerPanicFailsOnlyItsCall(t *testing.T) {
	a, _ := serve(t, nil)
	if _, err := callString(t, a, a, greet, "panic"); !kind.Is(err, kind.Unknown) || strings.Contains(err.Error(), "disco") || !strings.Contains(a.Log.String(), "disco") {
		t.Errorf("got %v", err)
	}
	if _, err := callString(t, a, a, greet, "x"); err != nil {
		t.Error(err)
	}
}

// waitFor polls until ok returns true, or fails the test.
func waitFor(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(time.Millisecond)
	}
}

// Both sides must report the rejection, with both versions.
func TestIncompatibleVersionsRejected(t *testing.T) {
	old := rpctest.New(t, func(c *rpc.Config) { c.Version, c.Levels = "0.7.0", release.Range{Min: 7, Max: 8} }).Serve(t)
	next := rpctest.New(t, func(c *rpc.Config) { c.Version, c.Levels = "0.8.0", release.Range{Min: 8, Max: 9} })
	far := rpctest.New(t, func(c *rpc.Config) { c.Version, c.Levels = "0.9.0", release.Range{Min: 9, Max: 10} })
	call := func(n *rpctest.Node) error {
		_, err := rpc.Call[wrapperspb.StringValue](t.Context(), n.Pool.Conn(old.Address), "/holdfast.Test/None", wrapperspb.String(""))
		return err
	}
	if err := call(next); errors.Is(err, rpc.ErrRefused) {
		t.Errorf("a release apart: %v", err)
	}
	err := call(far)
	if !errors.Is(err, rpc.ErrVersion) || !strings.Contains(err.Error(), "0.7.0") || !strings.Contains(err.Error(), "0.9.0") {
		t.Errorf("two releases apart: %v", err)
	}
	for _, n := range []*rpctest.Node{old, far} {
		var met []string // The server records the rejection slightly later than the client.
		waitFor(t, "a node that was refused", func() bool { met = n.Identity.IncompatiblePeers(); return len(met) > 0 })
		if len(met) != 1 || !strings.Contains(met[0], "0.7.0") || !strings.Contains(met[0], "0.9.0") {
			t.Errorf("the operator is told %q", met)
		}
	}
	next.Identity.SetActiveLevel(9) // a level that the old release does not support
	if err := call(next); !errors.Is(err, rpc.ErrVersion) {
		t.Errorf("after the level was raised: %v", err)
	}
}

// runSimulated runs a test with a fake clock and an in-memory network. See rpctest.Bubble.
func runSimulated(t *testing.T, test func(testing.TB)) {
	t.Helper()
	rpctest.Bubble(t, sim.NewNetwork(rand.New(rand.NewPCG(1, 1))).Host("127.0.0.1"), test)
}
