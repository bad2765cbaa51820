package formation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/formpb"
)

// testEnv simulates the hosts of a test and the network between them.
type testEnv struct {
	t     *testing.T
	seed  uint64
	mu    sync.Mutex
	hosts map[string]*host
	cut   map[[2]string]bool
	slow  map[string]time.Duration // response delay by host
}

// host is a simulated machine whose disk survives restarts.
type host struct {
	place   *testEnv
	n       int
	address string
	disk    *disk
	change  func(*Config)

	former  *Participant // nil while the host is down
	stop    context.CancelFunc
	done    chan struct{}
	result  Result
	err     error
	results []Result // one result per start
	logs    bytes.Buffer
	logMu   sync.Mutex
}

func (h *host) Write(b []byte) (int, error) {
	h.logMu.Lock()
	defer h.logMu.Unlock()
	return h.logs.Write(b)
}

func (h *host) logOutput() string {
	h.logMu.Lock()
	defer h.logMu.Unlock()
	return h.logs.String()
}

// disk is a Store that can crash its host just before or just after a write becomes durable.
type disk struct {
	mu      sync.Mutex
	saved   *formpb.Saved
	writes  int
	crashAt int // which write crashes, or 0 for none
	after   bool
	crash   func()
}

var errCrashed = errors.New("crashed")

func (d *disk) Load() (*formpb.Saved, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.saved == nil {
		return nil, nil
	}
	return proto.CloneOf(d.saved), nil
}

func (d *disk) Save(s *formpb.Saved) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writes++
	if d.writes == d.crashAt && !d.after {
		d.crash()
		return errCrashed
	}
	d.saved = proto.CloneOf(s)
	if d.writes == d.crashAt {
		d.crash()
		return errCrashed
	}
	return nil
}

func newTestEnv(t *testing.T) *testEnv {
	return &testEnv{t: t, seed: 1, hosts: map[string]*host{}, cut: map[[2]string]bool{}, slow: map[string]time.Duration{}}
}

func hostAddress(n int) string { return fmt.Sprintf("host%d:9001", n) }

func defaultParams(drives []int, scheme erasure.Scheme) (ClusterParams, error) {
	if scheme == (erasure.Scheme{}) {
		var err error
		if scheme, err = erasure.DefaultForNodes(drives); err != nil {
			return ClusterParams{}, err
		}
	}
	return ClusterParams{Scheme: scheme, Groups: 16, Replicas: 3}, nil
}

// addHost adds host n with two drives and Expect set to 4. join lists the hosts to use as its join
// addresses.
func (e *testEnv) addHost(n int, change func(*Config), join ...int) *host {
	h := &host{place: e, n: n, address: hostAddress(n), disk: &disk{}}
	h.disk.crash = h.crash
	h.change = func(c *Config) {
		for _, j := range join {
			c.Join = append(c.Join, hostAddress(j))
		}
		if change != nil {
			change(c)
		}
	}
	e.mu.Lock()
	e.hosts[h.address] = h
	e.mu.Unlock()
	return h
}

// boot starts the host's process.
func (h *host) boot() {
	h.place.t.Helper()
	var seed [32]byte
	h.place.mu.Lock()
	h.place.seed++
	seed[0], seed[1] = byte(h.place.seed), byte(h.n)
	h.place.mu.Unlock()
	c := Config{Self: Self{ID: id.Node{byte(h.n)}, Name: fmt.Sprint("node", h.n), Zone: "z", PeerAddress: h.address, GossipAddress: fmt.Sprintf("host%d:9002", h.n), Paths: []string{"/a", "/b"}},
		Expect: 4, Store: h.disk, ChooseParams: defaultParams, Caller: fakeCaller{h}, Rand: rand.NewChaCha8(seed), Logger: slog.New(slog.NewTextHandler(h, nil))}
	h.change(&c)
	f, err := New(c)
	if err != nil {
		h.place.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	h.place.mu.Lock()
	h.former, h.stop, h.done, h.result, h.err = f, cancel, make(chan struct{}), Result{}, nil
	done := h.done
	h.place.mu.Unlock()
	go func() {
		defer close(done)
		r, err := f.Run(ctx)
		h.place.mu.Lock()
		defer h.place.mu.Unlock()
		if h.former == f {
			h.result, h.err = r, err
			if err == nil {
				h.results = append(h.results, r)
			}
		}
	}()
}

// crash stops the host's process immediately, so that it sends no further messages.
func (h *host) crash() {
	h.place.mu.Lock()
	defer h.place.mu.Unlock()
	h.former = nil
	h.stop()
}

// shutdown stops the host's process and waits for it to exit.
func (h *host) shutdown() {
	h.crash()
	<-h.done
}

func (h *host) formed() bool {
	h.place.mu.Lock()
	defer h.place.mu.Unlock()
	return !h.result.Cluster.IsZero()
}

func (e *testEnv) bootAll() {
	for n := 1; n <= len(e.hosts); n++ {
		e.hosts[hostAddress(n)].boot()
	}
}

func (e *testEnv) stopAll() {
	for _, h := range e.hosts {
		if h.stop != nil {
			h.stop()
			<-h.done
		}
	}
	time.Sleep(time.Minute)
	synctest.Wait()
}

// waitFor fails the test unless ok returns true within limit of virtual time.
func (e *testEnv) waitFor(limit time.Duration, what string, ok func() bool) {
	e.t.Helper()
	for began := time.Now(); !ok(); {
		if time.Since(began) > limit {
			for a, h := range e.hosts {
				e.t.Logf("%s: %+v %v\n%s", a, h.result.Cluster, h.err, h.logOutput())
			}
			e.t.Fatalf("%s: not within %s", what, limit)
		}
		time.Sleep(50 * time.Millisecond)
		synctest.Wait()
	}
}

func (e *testEnv) allFormed(hosts ...*host) func() bool {
	return func() bool {
		for _, h := range hosts {
			if !h.formed() {
				return false
			}
		}
		return true
	}
}

// fakeCaller implements Caller on the simulated network.
type fakeCaller struct{ from *host }

func (c fakeCaller) connect(ctx context.Context, address string) (*Participant, error) {
	p := c.from.place
	p.mu.Lock()
	h, cut, slow := p.hosts[address], p.cut[[2]string{c.from.address, address}], p.slow[address]
	alive := c.from.former != nil
	p.mu.Unlock()
	if cut || !alive {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	select {
	case <-time.After(time.Millisecond + slow):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if h == nil || h.former == nil {
		return nil, io.ErrUnexpectedEOF
	}
	return h.former, nil
}

// deliverResponse returns the response, or an error if the responder has crashed or the return path
// is cut.
func deliverResponse[A any](w fakeCaller, address string, f *Participant, a A, err error) (A, error) {
	p := w.from.place
	p.mu.Lock()
	defer p.mu.Unlock()
	var none A
	if h := p.hosts[address]; h.former != f || p.cut[[2]string{address, w.from.address}] {
		return none, io.ErrUnexpectedEOF
	}
	return a, err
}

func (c fakeCaller) self() id.Node { return id.Node{byte(c.from.n)} }

func (c fakeCaller) Hello(ctx context.Context, address string, h *formpb.Hello) (*formpb.Hello, error) {
	f, err := c.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	a, err := f.onHello(c.self(), proto.CloneOf(h))
	return deliverResponse(c, address, f, a, err)
}

func (c fakeCaller) Accept(ctx context.Context, address string, p *formpb.Plan) (*formpb.Outcome, error) {
	f, err := c.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	a, err := f.onAccept(c.self(), proto.CloneOf(p))
	return deliverResponse(c, address, f, a, err)
}

func (c fakeCaller) Decide(ctx context.Context, address string, d *formpb.Decision) (*formpb.Outcome, error) {
	f, err := c.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	a, err := f.onDecide(c.self(), proto.CloneOf(d))
	return deliverResponse(c, address, f, a, err)
}
