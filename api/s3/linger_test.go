package s3

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// Some clients read the response only after they have sent the whole body.
func TestEarlyErrorReachesClientStillSending(t *testing.T) {
	t.Parallel()
	b := newTestServer(t).createDocsBucket()
	conn, err := tls.Dial("tcp", b.http.Listener.Addr().String(), b.http.Client().Transport.(*http.Transport).TLSClientConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const size = 32 << 20
	if _, err := fmt.Fprintf(conn, "PUT /docs/k HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", size); err != nil {
		t.Fatal(err)
	}
	for range size >> 20 {
		if _, err := conn.Write(make([]byte, 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusForbidden || len(text) == 0 {
		t.Errorf("%s %s, %v", res.Status, text, err)
	}
}

// The error must be sent even if the body never arrives. An unread body has no read deadline yet.
func TestEarlyErrorDoesNotWaitForBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newUnstartedWatchServer(t, 50*time.Millisecond)
		b.serveInMemory((*httptest.Server).Start)
		conn, err := b.dial(t.Context(), "tcp", b.http.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(3 * lingerTime))
		if _, err := io.WriteString(conn, "PUT /docs/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusForbidden {
			t.Error(res.Status)
		}
	})
}
