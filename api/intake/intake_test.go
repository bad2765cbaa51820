package intake

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// startEchoServer starts a server that echoes request bodies, or responds with 503 if no memory is
// available.
func startEchoServer(t *testing.T, bytes int64) (*Intake, string) {
	t.Helper()
	in := New(Config{TotalBytes: bytes, MaxBodySize: 1000, MemoryFor: func(n int64) int64 { return n }, MaxWait: 20 * time.Second})
	in.senders.GracePeriod = time.Millisecond
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, err := in.Reserve(r.Context(), w, r)
		if err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		defer b.Release()
		text, err := b.ReadAll(r.Body)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		_, _ = w.Write(text)
	}))
	t.Cleanup(srv.Close)
	return in, srv.URL
}

func post(t *testing.T, url, body string) (int, string) {
	t.Helper()
	resp, err := http.Post(url, "text/plain", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// A client that declares a body but does not send it is disconnected as soon as another request
// waits for memory.
func TestStalledBodyIsDisconnected(t *testing.T) {
	in, url := startEchoServer(t, 1000)
	stalled, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer stalled.Close()
	if _, err := io.WriteString(stalled, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1000\r\n\r\nshort"); err != nil {
		t.Fatal(err)
	}
	for in.memory.InUse() == 0 {
		time.Sleep(time.Millisecond)
	}
	if code, text := post(t, url, "hello"); code != http.StatusOK || text != "hello" {
		t.Errorf("the other client got %d %q", code, text)
	}
	if answer, err := io.ReadAll(stalled); err != nil || !strings.Contains(string(answer), "400 Bad Request") {
		t.Errorf("the stalled client got %q, %v", answer, err)
	}
}

// Memory is released whether or not the request succeeds, and oversized bodies are rejected.
func TestBodiesReleaseMemory(t *testing.T) {
	in, url := startEchoServer(t, 1000)
	for body, want := range map[string]int{"": 200, strings.Repeat("a", 1000): 200, strings.Repeat("a", 1001): 400} {
		if code, _ := post(t, url, body); code != want {
			t.Errorf("%d bytes: %d, want %d", len(body), code, want)
		}
	}
	if n := in.memory.InUse(); n != 0 || in.senders.Len() > 0 {
		t.Errorf("%d bytes and %d senders were not released", n, in.senders.Len())
	}
}
