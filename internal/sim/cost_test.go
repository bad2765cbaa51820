//go:build integration

package sim

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/internal/slowtest"
	"holdfast/internal/vfs/vfstest"
)

const (
	// counted is how many requests a figure is the mean of, and smallObject the size of their objects.
	counted, smallObject = 400, 4 << 10
	// aftermath is the time after the last request that still counts: followers apply a write later than it is answered.
	aftermath = time.Second
	// sampled: the Go runtime notes one in so many times that a goroutine is woken up.
	sampled = 8
	// client is the address that requests come from.
	client = "10.0.1.1"
)

// cost is the work of a request. Writes and syncs would be system calls.
type cost struct {
	allocations, wakeUps float64 // of the whole process, which includes the client and the simulated network
	answers              float64 // writes to the client's connection
	messages             float64 // writes to connections between nodes
	syncs                float64
}

// TestSmallRequestsStayCheap counts the work for requests that come one after the other. The clock is simulated, so only wake-ups
// depend on the machine. The limits are about a fifth above them: go test -tags integration ./internal/sim -v -run StayCheap shows the counts.
func TestSmallRequestsStayCheap(t *testing.T) {
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("with the race detector, pools drop what they are given")
	}
	for _, c := range []struct {
		nodes, drives  int
		put, get, head cost
	}{
		{1, 6, cost{850, 60, 1, 0, 3.8}, cost{230, 16, 1, 0, 0.2}, cost{220, 16, 1, 0, 0.2}},
		{4, 2, cost{1650, 120, 1, 10, 5.2}, cost{600, 85, 1, 11.5, 0.2}, cost{570, 85, 1, 11.5, 0.2}},
	} {
		t.Run(fmt.Sprintf("%dx%d", c.nodes, c.drives), func(t *testing.T) {
			if !slowtest.EnforceLimits() { // a busy machine adds wake-ups
				c.put.wakeUps, c.get.wakeUps, c.head.wakeUps = math.Inf(1), math.Inf(1), math.Inf(1)
			}
			dir := vfstest.MemoryDir(t)
			synctest.Test(t, func(t *testing.T) {
				cl := newCluster(t, 1, dir, &history{})
				defer cl.end()
				cl.nodes = nil
				cl.addNodes(c.nodes, c.drives)
				cl.form()
				time.Sleep(time.Minute) // for the work that follows a start
				m := newMeter(cl)
				defer m.conn.Close()
				m.send(http.MethodPut, m.request(http.MethodPut, "", nil))
				m.perRequest(http.MethodPut) // opens the connections between nodes
				m.hold(http.MethodPut, c.put)
				m.hold(http.MethodGet, c.get)
				m.hold(http.MethodHead, c.head)
			})
		})
	}
}

// meter is an S3 client of the first node that counts what its requests cause.
type meter struct {
	c       *cluster
	address string
	conn    *tls.Conn
	answers *bufio.Reader
}

func newMeter(c *cluster) *meter {
	n := c.nodes[0]
	ca, err := os.ReadFile(n.serving().CA)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(ca) {
		c.t.Fatalf("no certificate: %v", err)
	}
	m := &meter{c: c, address: n.serving().Address}
	conn, err := c.net.Host(client).Dial(c.t.Context(), m.address)
	if err != nil {
		c.t.Fatal(err)
	}
	m.conn = tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: n.ip, MinVersion: tls.VersionTLS13})
	m.answers = bufio.NewReader(m.conn)
	return m
}

// hold fails the test if a request costs more than the limit.
func (m *meter) hold(method string, limit cost) {
	got := m.perRequest(method)
	for try := 1; try < 3 && got.wakeUps > limit.wakeUps; try++ { // a busy machine adds some now and then, a regression each time
		got.wakeUps = m.perRequest(method).wakeUps
	}
	report := m.c.t.Logf
	if got.allocations > limit.allocations || got.wakeUps > limit.wakeUps || got.answers > limit.answers || got.messages > limit.messages || got.syncs > limit.syncs {
		report = m.c.t.Errorf
	}
	report("%s costs %.1f, the limits are %.1f (allocations, wake-ups, writes to the client, writes between nodes, syncs)", method, got, limit)
}

// perRequest is the mean cost of a request, less what an idle cluster does in the same time.
func (m *meter) perRequest(method string) cost {
	var body []byte
	if method == http.MethodPut {
		body = make([]byte, smallObject)
	}
	requests := make([][]byte, counted)
	for i := range requests {
		requests[i] = m.request(method, strconv.Itoa(i), body)
	}
	began, before := time.Now(), m.sofar()
	for _, r := range requests {
		m.send(method, r)
	}
	time.Sleep(aftermath)
	busy := m.sofar()
	time.Sleep(time.Since(began))
	idle := m.sofar()
	mean := func(before, busy, idle float64) float64 { return max(0, (busy-before)-(idle-busy)) / counted }
	return cost{
		mean(before.allocations, busy.allocations, idle.allocations), mean(before.wakeUps, busy.wakeUps, idle.wakeUps),
		mean(before.answers, busy.answers, idle.answers), mean(before.messages, busy.messages, idle.messages), mean(before.syncs, busy.syncs, idle.syncs),
	}
}

// request is signed, and as it goes over the connection.
func (m *meter) request(method string, key string, body []byte) []byte {
	r, err := http.NewRequestWithContext(m.c.t.Context(), method, "https://"+m.address+"/counted/"+key, bytes.NewReader(body))
	if err != nil {
		m.c.t.Fatal(err)
	}
	sigv4.Sign(r, sigv4.Credentials{AccessKey: rootUser, SecretKey: rootPassword}, region, "s3", time.Now(), sigv4.UnsignedPayload)
	var b bytes.Buffer
	if err := r.Write(&b); err != nil {
		m.c.t.Fatal(err)
	}
	return b.Bytes()
}

func (m *meter) send(method string, request []byte) {
	if _, err := m.conn.Write(request); err != nil {
		m.c.t.Fatal(err)
	}
	res, err := http.ReadResponse(m.answers, &http.Request{Method: method})
	if err != nil {
		m.c.t.Fatal(err)
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); err != nil || res.StatusCode != http.StatusOK {
		m.c.t.Fatalf("%s: %s, %v", method, res.Status, err)
	}
}

// sofar is the cost of everything since the process began.
func (m *meter) sofar() (c cost) {
	synctest.Wait()
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}, {Name: "/sched/latencies:seconds"}}
	metrics.Read(samples)
	c.allocations = float64(samples[0].Value.Uint64())
	for _, n := range samples[1].Value.Float64Histogram().Counts {
		c.wakeUps += float64(n * sampled)
	}
	for _, from := range m.c.nodes {
		c.answers += float64(m.c.net.Writes(from.ip, client))
		for _, to := range m.c.nodes {
			c.messages += float64(m.c.net.Writes(from.ip, to.ip))
		}
		c.syncs += float64(from.life.disk.syncs.Load())
	}
	return c
}
