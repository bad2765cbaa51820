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
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
)

const (
	// requestCount is the number of requests averaged per measurement, and smallObjectSize is the
	// size of their objects.
	requestCount, smallObjectSize = 400, 4 << 10
	// drainTime is how long to keep measuring after the last request, because followers apply a
	// write after it is acknowledged.
	drainTime = time.Second
	// wakeUpSampleRate reflects that the Go runtime records one in every 8 goroutine wake-ups.
	wakeUpSampleRate = 8
	// clientIP is the source address of requests.
	clientIP = "10.0.1.1"
)

// cost is the work done for one request. In a real server, writes and syncs are system calls.
type cost struct {
	allocations, wakeUps float64 // for the whole process, including the client and the simulated network
	clientWrites         float64 // writes to the client's connection
	messages             float64 // writes to connections between nodes
	syncs                float64
}

// TestSmallRequestsStayCheap measures the work done for sequential requests. The clock is
// simulated, so only wake-ups depend on the machine. The limits are about 20% above the measured
// values. To see those, run go test -tags integration ./internal/sim -v -run StayCheap.
func TestSmallRequestsStayCheap(t *testing.T) {
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("sync.Pool drops items under the race detector")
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
				defer cl.shutdown()
				cl.nodes = nil
				cl.addNodes(c.nodes, c.drives)
				cl.formCluster()
				time.Sleep(time.Minute) // let startup work finish
				m := newCostMeter(cl)
				defer m.conn.Close()
				m.send(http.MethodPut, m.signedRequest(http.MethodPut, "", nil))
				m.perRequest(http.MethodPut) // opens the connections between nodes
				m.checkCost(http.MethodPut, c.put)
				m.checkCost(http.MethodGet, c.get)
				m.checkCost(http.MethodHead, c.head)
			})
		})
	}
}

// costMeter is an S3 client of the first node that measures the cost of its requests.
type costMeter struct {
	c         *cluster
	address   string
	conn      *tls.Conn
	responses *bufio.Reader
}

func newCostMeter(c *cluster) *costMeter {
	n := c.nodes[0]
	ca, err := os.ReadFile(n.readyServer().CA)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(ca) {
		c.t.Fatalf("no certificate: %v", err)
	}
	m := &costMeter{c: c, address: n.readyServer().Address}
	conn, err := c.net.Host(clientIP).Dial(c.t.Context(), m.address)
	if err != nil {
		c.t.Fatal(err)
	}
	m.conn = tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: n.ip, MinVersion: tls.VersionTLS13})
	m.responses = bufio.NewReader(m.conn)
	return m
}

// checkCost fails the test if a request costs more than limit.
func (m *costMeter) checkCost(method string, limit cost) {
	got := m.perRequest(method)
	for try := 1; try < 3 && got.wakeUps > limit.wakeUps; try++ { // retry to tell a busy machine from a regression
		got.wakeUps = m.perRequest(method).wakeUps
	}
	report := m.c.t.Logf
	if got.allocations > limit.allocations || got.wakeUps > limit.wakeUps || got.clientWrites > limit.clientWrites || got.messages > limit.messages || got.syncs > limit.syncs {
		report = m.c.t.Errorf
	}
	report("%s costs %.1f, the limits are %.1f (allocations, wake-ups, writes to the client, writes between nodes, syncs)", method, got, limit)
}

// perRequest returns the mean cost of a request, minus the cost of an idle cluster over the same
// time.
func (m *costMeter) perRequest(method string) cost {
	var body []byte
	if method == http.MethodPut {
		body = make([]byte, smallObjectSize)
	}
	requests := make([][]byte, requestCount)
	for i := range requests {
		requests[i] = m.signedRequest(method, strconv.Itoa(i), body)
	}
	began, before := time.Now(), m.totalCost()
	for _, r := range requests {
		m.send(method, r)
	}
	time.Sleep(drainTime)
	busy := m.totalCost()
	time.Sleep(time.Since(began))
	idle := m.totalCost()
	mean := func(before, busy, idle float64) float64 { return max(0, (busy-before)-(idle-busy)) / requestCount }
	return cost{
		mean(before.allocations, busy.allocations, idle.allocations), mean(before.wakeUps, busy.wakeUps, idle.wakeUps),
		mean(before.clientWrites, busy.clientWrites, idle.clientWrites), mean(before.messages, busy.messages, idle.messages), mean(before.syncs, busy.syncs, idle.syncs),
	}
}

// signedRequest returns a signed HTTP request in wire format.
func (m *costMeter) signedRequest(method string, key string, body []byte) []byte {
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

func (m *costMeter) send(method string, request []byte) {
	if _, err := m.conn.Write(request); err != nil {
		m.c.t.Fatal(err)
	}
	res, err := http.ReadResponse(m.responses, &http.Request{Method: method})
	if err != nil {
		m.c.t.Fatal(err)
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); err != nil || res.StatusCode != http.StatusOK {
		m.c.t.Fatalf("%s: %s, %v", method, res.Status, err)
	}
}

// totalCost returns the cumulative cost since the process started.
func (m *costMeter) totalCost() (c cost) {
	synctest.Wait()
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}, {Name: "/sched/latencies:seconds"}}
	metrics.Read(samples)
	c.allocations = float64(samples[0].Value.Uint64())
	for _, n := range samples[1].Value.Float64Histogram().Counts {
		c.wakeUps += float64(n * wakeUpSampleRate)
	}
	for _, from := range m.c.nodes {
		c.clientWrites += float64(m.c.net.WriteCount(from.ip, clientIP))
		for _, to := range m.c.nodes {
			c.messages += float64(m.c.net.WriteCount(from.ip, to.ip))
		}
		c.syncs += float64(from.proc.disk.syncs.Load())
	}
	return c
}
