package s3

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/internal/trace"
	"holdfast/object"
)

func TestTraceAllocatesOnlyWithListener(t *testing.T) {
	e := &staticEngine{fakeEngine: newFakeEngine(), body: make([]byte, 4096), info: object.Info{Size: 4096}}
	e.buckets["docs"] = object.BucketInfo{Name: "docs", Owner: rootAccount.Canonical}
	r := httptest.NewRequest(http.MethodGet, "/docs/key", nil)
	sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
	// The minimum is used because the race detector makes pools drop items at random.
	allocations := func(hub *trace.Hub) (least float64, traced bool) {
		s, err := New(Config{Engine: e, Credentials: lookupTestCredentials, Directory: testAccounts{}, Now: func() time.Time { return testTime }, Traces: hub})
		if err != nil {
			t.Fatal(err)
		}
		least = 1e9
		for range 50 {
			least = min(least, testing.AllocsPerRun(1, func() {
				s.ServeHTTP(&discardResponseWriter{h: make(http.Header, 16)}, r)
				e.calls = e.calls[:0]
			}))
		}
		return least, s.newCall(httptest.NewRecorder(), r).w.span != nil
	}
	hub := new(trace.Hub)
	baseline, _ := allocations(nil)
	listener, _ := hub.Subscribe(trace.Filter{})
	if n, traced := allocations(hub); n <= baseline || !traced {
		t.Errorf("with a listener: %v allocations, baseline %v, traced %v", n, baseline, traced)
	}
	listener.Close()
	if n, traced := allocations(hub); n != baseline || traced {
		t.Errorf("without a listener: %v allocations, baseline %v, traced %v", n, baseline, traced)
	}
}
