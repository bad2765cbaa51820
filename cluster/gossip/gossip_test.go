package gossip

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/slowtest"
)

// logBuffer collects a node's log output. It is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *logBuffer) count(text string) int { return strings.Count(l.String(), text) }

func testSecret(t *testing.T, name string) secret.Cluster {
	t.Helper()
	var b [32]byte
	for i := range b {
		b[i] = byte(i*7) + name[0]
	}
	s, err := secret.Parse(base64.StdEncoding.EncodeToString(b[:]))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// testCluster is a set of nodes on a simulated network. Node n has the address 10.0.0.n.
type testCluster struct {
	t    *testing.T
	net  *network
	logs map[int]*logBuffer
	all  map[int]*Gossip
}

func newTestCluster(t *testing.T) *testCluster {
	return &testCluster{t: t, net: newNetwork(), logs: map[int]*logBuffer{}, all: map[int]*Gossip{}}
}

func hostIP(n int) string { return fmt.Sprintf("10.0.0.%d", n) }

func testNode(n int) Node {
	return Node{Cluster: id.Cluster{1}, ID: id.Node{byte(n)}, Name: fmt.Sprint("n", n), PeerAddress: hostIP(n) + ":9001", Storage: true}
}

// start starts node n. Its seed is node 1 unless change overrides that.
func (tc *testCluster) start(n int, change func(c *Config)) *Gossip {
	tc.t.Helper()
	if tc.logs[n] == nil {
		tc.logs[n] = &logBuffer{}
	}
	c := Config{Self: testNode(n), Secrets: []secret.Cluster{testSecret(tc.t, "s")}, Transport: tc.net.open(hostIP(n)),
		Seeds:  func(context.Context) []string { return []string{hostIP(1) + ":9002"} },
		Logger: slog.New(slog.NewTextHandler(tc.logs[n], nil))}
	if change != nil {
		change(&c)
	}
	g, err := Start(c)
	if err != nil {
		tc.t.Fatal(err)
	}
	tc.all[n] = g
	return g
}

func (tc *testCluster) close() {
	for _, g := range tc.all {
		if err := g.Close(); err != nil {
			tc.t.Error(err)
		}
	}
	time.Sleep(time.Minute) // let memberlist's goroutines exit on their timers
	synctest.Wait()
}

// aliveNodes returns the space-separated numbers of the nodes that observer considers alive.
func (tc *testCluster) aliveNodes(observer int) string {
	var alive [256]bool
	for _, m := range tc.all[observer].Members() {
		alive[m.ID[0]] = m.Alive
	}
	var out []string
	for n, ok := range alive {
		if ok {
			out = append(out, fmt.Sprint(n))
		}
	}
	return strings.Join(out, " ")
}

// waitFor waits in virtual time until ok returns true, and returns the elapsed time.
func (tc *testCluster) waitFor(limit time.Duration, what string, ok func() bool) time.Duration {
	tc.t.Helper()
	began := time.Now()
	for !ok() {
		if time.Since(began) > limit {
			for n, l := range tc.logs {
				tc.t.Logf("node %d:\n%s", n, l)
			}
			tc.t.Fatalf("%s: not within %s", what, limit)
		}
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
	}
	return time.Since(began)
}

// startConnected starts nodes 1 to n and waits until each sees all the others.
func (tc *testCluster) startConnected(n int) {
	tc.t.Helper()
	for i := 1; i <= n; i++ {
		tc.start(i, nil)
	}
	tc.waitFor(20*time.Second, "all see all", func() bool {
		for i := 1; i <= n; i++ {
			if len(strings.Fields(tc.aliveNodes(i))) != n-1 {
				return false
			}
		}
		return true
	})
}

func TestNodesExchangeMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(5)
		for _, m := range w.all[4].Members() {
			if want := testNode(int(m.ID[0])); m.Node != want || m.Address != hostIP(int(m.ID[0]))+":9002" || m.Since.IsZero() {
				t.Errorf("%+v", m)
			}
		}
		changed := w.all[2].Changed()
		self := testNode(4)
		self.Zone, self.S3Address = "rack", "s3:9000"
		if err := w.all[4].Update(self); err != nil {
			t.Fatal(err)
		}
		w.waitFor(3*time.Second, "an update is seen", func() bool {
			for _, m := range w.all[2].Members() {
				if m.Node == self {
					return true
				}
			}
			return false
		})
		select {
		case <-changed:
		default:
			t.Error("the update was not signaled")
		}
	})
}

// TestFailureDetectionLatency measures how long all nodes take to detect a failure, over many
// random probe orders.
func TestFailureDetectionLatency(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(6)
		time.Sleep(time.Minute)
		var worst, sum time.Duration
		const rounds = 20
		for range rounds {
			w.net.isolate(hostIP(5), true)
			took := w.waitFor(10*time.Second, "5 is dead", func() bool {
				for _, n := range []int{1, 2, 3, 4, 6} {
					if strings.Contains(w.aliveNodes(n), "5") {
						return false
					}
				}
				return true
			})
			worst, sum = max(worst, took), sum+took
			if took < time.Second {
				t.Errorf("the node was declared dead after only %s", took)
			}
			w.net.isolate(hostIP(5), false)
			w.waitFor(40*time.Second, "5 is back", func() bool { return w.aliveNodes(1) == "2 3 4 5 6" && w.aliveNodes(5) == "1 2 3 4 6" })
			time.Sleep(10 * time.Second)
		}
		t.Logf("noticed by all after %s, at worst %s", sum/rounds, worst)
		if sum/rounds > 2*time.Second || worst > 4*time.Second { // the worst case depends on the random probe order
			t.Errorf("a death is noticed after %s, at worst %s", sum/rounds, worst)
		}
	})
}

// TestIdleClusterHasNoFalseFailures checks that membership is stable for ten minutes.
func TestIdleClusterHasNoFalseFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(4)
		time.Sleep(time.Second)
		changed := w.all[1].Changed()
		time.Sleep(10 * time.Minute)
		select {
		case <-changed:
			t.Errorf("something changed:\n%s", w.logs[1])
		default:
		}
	})
}

// TestLongPartitionHeals uses a partition that outlasts the 30 seconds after which memberlist
// discards dead members.
func TestLongPartitionHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(4)
		left, right := []string{hostIP(1), hostIP(2)}, []string{hostIP(3), hostIP(4)}
		w.net.partition(left, right, true)
		w.waitFor(20*time.Second, "two halves", func() bool { return w.aliveNodes(1) == "2" && w.aliveNodes(4) == "3" })
		time.Sleep(10 * time.Minute)
		w.net.partition(left, right, false)
		w.waitFor(30*time.Second, "one whole", func() bool {
			return w.aliveNodes(1) == "2 3 4" && w.aliveNodes(4) == "1 2 3" && w.aliveNodes(2) == "1 3 4" && w.aliveNodes(3) == "1 2 4"
		})
	})
}

// TestSeedsAreRetriedIndefinitely starts the seed node an hour after the others, with no seeds of
// its own.
func TestSeedsAreRetriedIndefinitely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.start(2, nil)
		w.start(3, nil)
		time.Sleep(time.Hour)
		if n := w.logs[2].count("cannot connect to the gossip"); n < 30 || n > 61 {
			t.Errorf("%d lines in an hour", n)
		}
		w.start(1, func(c *Config) { c.Seeds = nil })
		w.waitFor(30*time.Second, "all are there", func() bool { return w.aliveNodes(1) == "2 3" && w.aliveNodes(2) == "1 3" && w.aliveNodes(3) == "1 2" })
	})
}

// TestNodeRestartsWithNewAddress restarts a node before its failure has been detected.
func TestNodeRestartsWithNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(4)
		_ = w.all[3].Close()
		w.all[3] = w.start(9, func(c *Config) { c.Self.ID = id.Node{3} })
		delete(w.all, 9)
		at := func(by int) string {
			for _, m := range w.all[by].Members() {
				if m.ID == (id.Node{3}) && m.Alive {
					return m.Address
				}
			}
			return ""
		}
		w.waitFor(2*time.Second, "it is there", func() bool { return at(1) == hostIP(9)+":9002" || at(1) == hostIP(3)+":9002" })
		w.waitFor(10*time.Second, "it is where it is", func() bool { return at(1)+at(2)+at(4) == strings.Repeat(hostIP(9)+":9002", 3) })
		time.Sleep(time.Minute)
		if at(1) != hostIP(9)+":9002" || len(w.all[1].Members()) != 3 {
			t.Errorf("%+v", w.all[1].Members())
		}
	})
}

// TestClusterMismatchIsRejectedByBothSides also checks that the warning contains both cluster IDs
// and is rate-limited.
func TestClusterMismatchIsRejectedByBothSides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(2)
		w.start(3, func(c *Config) { c.Self.Cluster = id.Cluster{7} })
		time.Sleep(10 * time.Minute)
		if w.aliveNodes(1)+w.aliveNodes(2)+w.aliveNodes(3) != "21" {
			t.Errorf("they see %q, %q, %q", w.aliveNodes(1), w.aliveNodes(2), w.aliveNodes(3))
		}
		for n, l := range map[int]*logBuffer{1: w.logs[1], 3: w.logs[3]} {
			text := l.String()
			if !strings.Contains(text, id.Cluster{7}.String()) || !strings.Contains(text, id.Cluster{1}.String()) {
				t.Errorf("node %d does not say which clusters:\n%s", n, text)
			}
			if c := l.count("rejected a node"); c < 5 || c > 25 {
				t.Errorf("node %d says so %d times in ten minutes", n, c)
			}
		}
	})
}

// TestSecretMismatchIsRejected also checks that both sides log the mismatch.
func TestSecretMismatchIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(2)
		w.start(3, func(c *Config) { c.Secrets = []secret.Cluster{testSecret(t, "other")} })
		time.Sleep(5 * time.Minute)
		if w.aliveNodes(1)+w.aliveNodes(2)+w.aliveNodes(3) != "21" {
			t.Errorf("they see %q, %q, %q", w.aliveNodes(1), w.aliveNodes(2), w.aliveNodes(3))
		}
		for _, n := range []int{1, 3} {
			if c := w.logs[n].count("different cluster secret"); c < 1 || c > 12 {
				t.Errorf("node %d says so %d times in five minutes:\n%s", n, c, w.logs[n])
			}
		}
	})
}

func TestLayoutNotificationReachesAllNodes(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(6)
		time.Sleep(time.Minute)
		for range 3 {
			var waiting []<-chan struct{}
			for n := 1; n <= 6; n++ {
				if n != 2 {
					waiting = append(waiting, w.all[n].Changed())
				}
			}
			began := time.Now()
			w.all[2].NotifyLayoutChanged()
			for _, c := range waiting {
				select {
				case <-c:
				case <-time.After(time.Minute):
				}
			}
			if took := time.Since(began); took > time.Second {
				t.Errorf("a nudge took %s", took)
			}
			time.Sleep(10 * time.Second)
		}
		changed := w.all[1].Changed()
		time.Sleep(time.Minute)
		select {
		case <-changed:
			t.Error("the notification is still being relayed")
		default:
		}
	})
}

func TestPacketsAreEncrypted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		var seen logBuffer
		w.start(1, func(c *Config) { c.Transport = &recordingTransport{c.Transport.(*memoryTransport), &seen} })
		w.start(2, nil)
		w.waitFor(5*time.Second, "they meet", func() bool { return w.aliveNodes(1) == "2" })
		time.Sleep(time.Minute)
		if seen.String() == "" || strings.Contains(seen.String(), hostIP(1)+":9001") {
			t.Error("packets can be read")
		}
	})
}

// TestRealSockets uses real UDP and TCP sockets on ephemeral ports.
func TestRealSockets(t *testing.T) {
	slowtest.Integration(t)
	open := func(n int, seeds ...string) *Gossip {
		g, err := Start(Config{Self: testNode(n), Secrets: []secret.Cluster{testSecret(t, "s")}, Listen: "127.0.0.1:0", Seeds: func(context.Context) []string { return seeds }})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = g.Close() })
		return g
	}
	a := open(1)
	_, port, _ := net.SplitHostPort(a.Address())
	b := open(2, "localhost:"+port)
	is := func(g *Gossip, alive bool) func() bool {
		return func() bool { m := g.Members(); return len(m) == 1 && m[0].Alive == alive }
	}
	wait := func(what string, ok func() bool) {
		t.Helper()
		for deadline := time.Now().Add(30 * time.Second); !ok(); {
			if time.Now().After(deadline) {
				t.Fatal(what)
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
	wait("a does not see b", is(a, true))
	wait("b does not see a", is(b, true))
	if err := b.Leave(); err != nil {
		t.Fatal(err)
	}
	wait("a still sees b", is(a, false))
}

func TestNodeMetadataRoundTrip(t *testing.T) {
	n := testNode(5)
	n.Name, n.Zone, n.S3Address, n.Storage = strings.Repeat("n", 200), strings.Repeat("z", 190), "s3:9000", false
	old, err := n.encode()
	if err != nil {
		t.Fatal(err)
	}
	n.Version, n.Levels = "0.2.0+0123456789ab", release.Range{Min: 1, Max: 300}
	b, err := n.encode()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeNode(append(b, "of a newer version"...)); err != nil || got != n {
		t.Fatalf("%+v %v", got, err)
	}
	for i := range old {
		if got, err := decodeNode(b[:i]); err == nil {
			t.Fatalf("%d bytes of %d are %+v", i, len(b), got)
		}
	}
	n.Zone += strings.Repeat("z", 512-len(b)+1)
	if b, err = n.encode(); err != nil {
		t.Fatal(err)
	}
	if got, err := decodeNode(b); err != nil || got.Zone != n.Zone || got.Version != "" {
		t.Errorf("names that leave no room for the version: %+v, %v", got, err)
	}
	n.Name = strings.Repeat("n", 255)
	n.PeerAddress = strings.Repeat("p", 200)
	if _, err := n.encode(); err == nil {
		t.Fatal("encode accepted metadata over memberlist's limit")
	}
}

func FuzzDecode(f *testing.F) {
	b, _ := testNode(1).encode()
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := decodeNode(b)
		if err != nil {
			return
		}
		again, err := n.encode()
		if err != nil {
			t.Fatal(err)
		}
		if m, err := decodeNode(again); err != nil || m != n {
			t.Fatalf("%+v became %+v: %v", n, m, err)
		}
	})
}
