package s3

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/api/s3/s3err"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/sim"
	"holdfast/object"
)

// sendRawHeader opens a connection, writes the signed header of r without a body, and returns the
// connection.
func (ts *testServer) sendRawHeader(r *http.Request, length int64) net.Conn {
	ts.t.Helper()
	sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
	c, err := ts.dial(ts.t.Context(), "tcp", ts.http.Listener.Addr().String())
	if err != nil {
		ts.t.Fatal(err)
	}
	if ts.http.TLS != nil {
		c = tls.Client(c, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // a test's certificate
	}
	ts.t.Cleanup(func() { c.Close() })
	var head strings.Builder
	fmt.Fprintf(&head, "%s %s HTTP/1.1\r\nHost: %s\r\n", r.Method, r.URL.RequestURI(), r.Host)
	if length >= 0 {
		fmt.Fprintf(&head, "Content-Length: %d\r\n", length)
	}
	for name, v := range r.Header {
		fmt.Fprintf(&head, "%s: %s\r\n", name, v[0])
	}
	if _, err := io.WriteString(c, head.String()+"\r\n"); err != nil {
		ts.t.Fatal(err)
	}
	return c
}

// watchEngine reports the errors with which uploads and downloads end.
type watchEngine struct {
	*fakeEngine
	put  chan error
	sent chan error
	ctx  chan error
}

func (e *watchEngine) Put(_ context.Context, r object.PutRequest) (object.PutResult, error) {
	_, err := io.Copy(io.Discard, io.LimitReader(r.Body, r.Size))
	e.put <- err
	return object.PutResult{ETag: "x"}, err
}

func (e *watchEngine) Get(context.Context, object.GetRequest) (*object.Reader, error) {
	info := object.Info{Size: 1 << 40, ETag: "x", Modified: testTime}
	return object.NewReader(info, 0, info.Size, false, func(ctx context.Context, w io.Writer) (int64, error) {
		chunk := make([]byte, 256<<10)
		var n int64
		for {
			k, err := w.Write(chunk)
			if n += int64(k); err != nil {
				e.sent <- err
				return n, err
			}
		}
	}), nil
}

// HeadBucket blocks until the client disconnects if the bucket is named "slow".
func (e *watchEngine) HeadBucket(ctx context.Context, name string) (object.BucketInfo, error) {
	if name != "slow" {
		return object.BucketInfo{Name: name, Owner: rootAccount.Canonical}, nil
	}
	<-ctx.Done()
	e.ctx <- ctx.Err()
	// deliberately not a cancellation error
	return object.BucketInfo{}, kind.New(kind.Unavailable, "the group did not answer")
}

// newUnstartedWatchServer returns a testServer with a watchEngine that is not listening yet.
func newUnstartedWatchServer(t *testing.T, idle time.Duration) (*testServer, *watchEngine) {
	e := &watchEngine{newFakeEngine(), make(chan error, 1), make(chan error, 1), make(chan error, 1)}
	e.buckets["docs"] = object.BucketInfo{Name: "docs", Owner: rootAccount.Canonical}
	return newUnstartedServer(t, func(c *Config) { c.Engine, c.idleTimeout = e, idle }), e
}

// newWatchServer returns a plain HTTP testServer with a watchEngine and the given idle timeout.
func newWatchServer(t *testing.T, idle time.Duration) (*testServer, *watchEngine) {
	b, e := newUnstartedWatchServer(t, idle)
	b.http = httptest.NewServer(b.server)
	t.Cleanup(b.http.Close)
	return b, e
}

// serveInMemory starts the server on an in-memory network for use with synctest, where a busy
// machine cannot cause timeouts. start is httptest.Server's Start or StartTLS.
func (ts *testServer) serveInMemory(start func(*httptest.Server)) {
	host := sim.NewNetwork(rand.New(rand.NewPCG(1, 1))).Host("127.0.0.1")
	l, err := host.Listen("127.0.0.1:9000")
	if err != nil {
		ts.t.Fatal(err)
	}
	ts.http = &httptest.Server{Listener: l, Config: &http.Server{Handler: ts.server, ReadHeaderTimeout: time.Minute}}
	start(ts.http)
	ts.dial = func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
	ts.http.Client().Transport.(*http.Transport).DialContext = ts.dial
	ts.t.Cleanup(ts.http.Close)
}

// receiveWithTimeout receives from c, and fails the test after 20 seconds.
func receiveWithTimeout(t *testing.T, what string, c <-chan error) error {
	t.Helper()
	select {
	case err := <-c:
		return err
	case <-time.After(20 * time.Second):
		t.Fatalf("%s did not happen", what)
		return nil
	}
}

func TestAttack_A18_StalledUploadTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, e := newUnstartedWatchServer(t, 50*time.Millisecond)
		b.serveInMemory((*httptest.Server).Start)
		c := b.sendRawHeader(b.request("PUT", "/docs/k", ""), 1<<20)
		_, _ = io.WriteString(c, "a few bytes")
		if err := receiveWithTimeout(t, "the end of the upload", e.put); err == nil {
			t.Error("the engine saw a whole body")
		}
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err, b.log.String())
		}
		body, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != 400 || !strings.Contains(string(body), "<Code>RequestTimeout</Code>") {
			t.Errorf("got %d %s", resp.StatusCode, body)
		}
	})
}

// A slow client does not time out, because each byte extends the deadline.
func TestSlowUploadDoesNotTimeOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const idle = 300 * time.Millisecond
		b, e := newUnstartedWatchServer(t, idle)
		b.serveInMemory((*httptest.Server).Start)
		c := b.sendRawHeader(b.request("PUT", "/docs/k", ""), 10)
		tick := time.NewTicker(idle / 5)
		defer tick.Stop()
		for range 10 { // takes twice the idle timeout in total
			<-tick.C
			_, _ = io.WriteString(c, "x")
		}
		if err := receiveWithTimeout(t, "the end of the upload", e.put); err != nil {
			t.Errorf("the engine saw %v", err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil || resp.StatusCode != 200 {
			t.Errorf("got %v %v", resp, err)
		}
	})
}

// When requests wait for memory, the slowest upload is aborted, one at a time. Fast uploads and
// uploads that are waiting for the server are not.
func TestAttack_A18_SlowestUploadAbortedUnderMemoryPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, e := newUnstartedWatchServer(t, time.Minute)
		b.serveInMemory((*httptest.Server).Start)
		b.server.largeBodies.GracePeriod = 100 * time.Millisecond
		quick := b.sendRawHeader(b.request("PUT", "/docs/quick", ""), 1<<30)
		over := make(chan struct{})
		defer close(over)
		go func() {
			for data := make([]byte, 64<<10); ; {
				select {
				case <-over:
					return
				case <-time.After(10 * time.Millisecond):
					_, _ = quick.Write(data)
				}
			}
		}()
		idle := &requestBody{} // an upload that is waiting for memory and not reading
		b.server.largeBodies.Add(idle)
		b.server.AbortSlowUploads() // no measurements yet
		slow := b.sendRawHeader(b.request("PUT", "/docs/slow", ""), 1<<20)
		_, _ = io.WriteString(slow, "a few bytes")
		ended := func() bool {
			select {
			case err := <-e.put:
				if !kind.Is(err, kind.RequestTimeout) {
					t.Errorf("the slow upload ended with %v", err)
				}
				return true
			default:
				return false
			}
		}
		for end := time.Now().Add(20 * time.Second); !ended(); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("the slow upload was not ended")
			}
			b.server.AbortSlowUploads()
		}
		resp, err := http.ReadResponse(bufio.NewReader(slow), nil)
		if err != nil || resp.StatusCode != 400 {
			t.Errorf("got %v %v", resp, err)
		}
		for range 100 {
			b.server.AbortSlowUploads()
		}
		if ended() || idle.Aborted.Load() {
			t.Error("a fast or waiting upload was aborted")
		}
	})
}

func TestAttack_A18_StalledDownloadTimesOut(t *testing.T) {
	b, e := newWatchServer(t, 50*time.Millisecond)
	b.sendRawHeader(b.request("GET", "/docs/k", ""), -1) // never read the response
	if err := receiveWithTimeout(t, "the end of the download", e.sent); err == nil {
		t.Error("the engine could write for ever")
	}
}

// A disconnect during an upload must cause an error, not a truncated object.
func TestDisconnectStoresNothing(t *testing.T) {
	t.Parallel()
	b, e := newWatchServer(t, time.Minute)
	c := b.sendRawHeader(b.request("PUT", "/docs/k", ""), 1<<20)
	_, _ = io.WriteString(c, strings.Repeat("x", 100_000))
	c.Close()
	if err := receiveWithTimeout(t, "the end of the upload", e.put); err == nil {
		t.Error("the engine saw a whole body")
	}
}

func TestDisconnectCancelsContext(t *testing.T) {
	b, e := newWatchServer(t, time.Minute)
	c := b.sendRawHeader(b.request("HEAD", "/slow", ""), -1)
	c.Close()
	if err := receiveWithTimeout(t, "the cancellation", e.ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("the context ended with %v", err)
	}
	b.http.Close() // waits for the handler
	if o := b.metrics.last(); o.code != s3err.StatusClientClosed {
		t.Errorf("counted as %+v", o)
	}
	if strings.Contains(b.log.String(), "level=ERROR") {
		t.Errorf("client disconnect was logged as an error: %s", b.log.String())
	}
}

// The read deadline must be cleared after the body. Otherwise net/http would treat its expiry as a
// disconnect, and it would affect the next request on the connection.
func TestReadDeadlineClearedAfterBody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const idle = 60 * time.Millisecond
		slow := &slowEngine{newFakeEngine(), 3 * idle}
		b := newUnstartedServer(t, func(c *Config) { c.Engine, c.idleTimeout = slow, idle })
		b.serveInMemory((*httptest.Server).StartTLS)
		b.engine = slow.fakeEngine
		b.createDocsBucket()
		for range 2 { // on one connection
			b.wantStatus(200, b.do("PUT", "/docs/k", strings.Repeat("x", 100_000)))
		}
		b.wantStatus(200, b.do("PUT", "/docs/empty", ""))
	})
}

// slowEngine delays Put after the body has been read.
type slowEngine struct {
	*fakeEngine
	wait time.Duration
}

func (e *slowEngine) Put(ctx context.Context, r object.PutRequest) (object.PutResult, error) {
	res, err := e.fakeEngine.Put(ctx, r)
	if _, e := io.Copy(io.Discard, r.Body); e != nil { // read to EOF, as the real engine does
		return res, e
	}
	select {
	case <-ctx.Done():
		return res, ctx.Err()
	case <-time.After(e.wait):
		return res, err
	}
}
