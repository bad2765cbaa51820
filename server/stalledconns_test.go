package server_test

import (
	"io"
	"net"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/server"
)

// openStalledConns opens n connections that each send one of the prefixes and then stall.
func openStalledConns(t *testing.T, address string, n int, prefixes ...string) (closeAll func()) {
	t.Helper()
	var all []net.Conn
	for i := range n {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, c)
		_, _ = io.WriteString(c, prefixes[i%len(prefixes)])
	}
	return func() {
		for _, c := range all {
			c.Close()
		}
	}
}

// More than a thousand stalled connections must not double the latency of other requests, or leak
// goroutines or memory.
func TestAttack_A18_StalledConnectionsDoNotSlowOrLeak(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	body := servertest.Payload(1000)
	work := func() time.Duration { // use the median to filter out noise from other processes
		var took []time.Duration
		for range 50 {
			began := time.Now()
			r.Put(t, "key", body, nil)
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		return took[len(took)/2]
	}
	alone := work()
	before, heap := runtime.NumGoroutine(), heapInUse()
	leave := openStalledConns(t, r.Address, 1800, server.StalledRequests...)
	servertest.Eventually(t, "the stalled connections are accepted", func() bool { return runtime.NumGoroutine() > before+1000 })
	crowded := work()
	for range 4 { // take the best run, since a real slowdown would affect all of them
		crowded = min(crowded, work())
	}
	leave()
	servertest.Eventually(t, "the stalled connections are closed", func() bool { return runtime.NumGoroutine() <= before+20 })
	alone = max(alone, work()) // the machine may have become busier
	t.Logf("a write takes %v normally, and %v with stalled connections", alone, crowded)
	if slowtest.EnforceLimits() && crowded >= 2*alone {
		t.Errorf("a write takes %v normally, but %v with stalled connections", alone, crowded)
	}
	if now := heapInUse(); slowtest.EnforceLimits() && now > heap+16<<20 {
		t.Errorf("the heap has %d bytes, %d before", now, heap)
	}
}

func heapInUse() uint64 {
	runtime.GC()
	runtime.GC() // the second collection empties sync.Pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
