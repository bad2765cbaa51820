package listen_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/listen"
)

const record = 16 << 10 // plaintext of a full TLS record

// readAll reads n bytes in the background.
func readAll(r io.Reader, n int) chan error {
	done := make(chan error, 1)
	go func() {
		_, err := io.ReadFull(r, make([]byte, n))
		done <- err
	}()
	return done
}

func TestFullRecordsCoalesced(t *testing.T) {
	f := setUp(t, listen.Config{HoldTime: time.Hour})
	client, server, under := f.connectTLS(t)
	for _, c := range []struct {
		bytes, writes int
		held          bool
	}{
		{1, 1, false},
		{record - 64, 1, false}, // Any closer to a full record and the cipher overhead would make it count as full.
		{record, 0, true},
		{record + 1, 1, false},
		{3*record + 5, 1, false},
		{8 * record, 1, false},
		{8*record + 1, 2, false},
		{64 * record, 8, false},
		{65*record - 64, 9, false},
	} {
		done := readAll(client, c.bytes)
		if n, err := server.Write(make([]byte, c.bytes)); n != c.bytes || err != nil {
			t.Fatalf("%d bytes: %d, %v", c.bytes, n, err)
		}
		if got := under.takeWrites(); len(got) != c.writes {
			t.Errorf("%d bytes: writes %v, want %d", c.bytes, got, c.writes)
		}
		if c.held {
			f.ConnState(server, http.StateActive)
			if got := under.takeWrites(); len(got) != 0 {
				t.Errorf("%d bytes: an active connection sent what it holds", c.bytes)
			}
			f.ConnState(server, http.StateIdle)
			if got := under.takeWrites(); len(got) != 1 {
				t.Errorf("%d bytes: idle: writes %v, want 1", c.bytes, got)
			}
		}
		if err := <-done; err != nil {
			t.Fatalf("%d bytes: %v", c.bytes, err)
		}
	}
}

// Buffered records must be flushed before net/http clears the handler's deadline.
func TestClearingDeadlineFlushes(t *testing.T) {
	f := setUp(t, listen.Config{HoldTime: time.Hour})
	client, server, under := f.connectTLS(t)
	done := readAll(client, record)
	if _, err := server.Write(make([]byte, record)); err != nil {
		t.Fatal(err)
	}
	under.takeWrites()
	if err := server.SetWriteDeadline(time.Now().Add(time.Minute)); err != nil || len(under.takeWrites()) != 0 {
		t.Fatalf("a new deadline sends what is held: %v", err)
	}
	if err := server.SetWriteDeadline(time.Time{}); err != nil || len(under.takeWrites()) != 1 {
		t.Errorf("a record is held without a deadline, %v", err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// Buffered data must arrive even if the handler blocks.
func TestFlushAfterHoldTime(t *testing.T) {
	f := setUp(t, listen.Config{HoldTime: time.Millisecond})
	client, server, _ := f.connectTLS(t)
	for range 5 { // the timer must be reusable
		done := readAll(client, 2*record)
		if _, err := server.Write(make([]byte, 2*record)); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}

// A response whose last record is full must not wait for the timer.
func TestResponseEndingInFullRecordIsFlushed(t *testing.T) {
	f := setUp(t, listen.Config{HoldTime: time.Hour})
	f.serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(10<<20))
		for range 160 {
			_, _ = w.Write(make([]byte, 64<<10))
		}
	})
	c := f.client(t, nil)
	for range 3 {
		res, err := c.Get("https://" + f.addr)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, res.Body); n != 10<<20 || err != nil {
			t.Fatalf("%d bytes, %v", n, err)
		}
		_ = res.Body.Close()
	}
	under := <-f.inner.conns
	if writes := len(under.takeWrites()); writes > 3*(80+10) {
		t.Errorf("%d writes for three responses of 640 records", writes)
	}
}

// net/http splits a response that exceeds its buffer into two writes. Sizes around that boundary
// must result in one write, without delay.
func TestSmallResponseTakesOneWrite(t *testing.T) {
	f := setUp(t, listen.Config{HoldTime: time.Hour})
	f.serve(t, func(w http.ResponseWriter, r *http.Request) {
		size, _ := strconv.Atoi(r.URL.RawQuery)
		w.Header().Set("Content-Length", r.URL.RawQuery)
		_, _ = w.Write(make([]byte, size))
	})
	c := f.client(t, nil)
	get := func(size int) {
		res, err := c.Get(fmt.Sprintf("https://%s/?%d", f.addr, size))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if n, err := io.Copy(io.Discard, res.Body); n != int64(size) || err != nil {
			t.Fatalf("%d bytes of %d, %v", n, size, err)
		}
	}
	get(1)
	under := <-f.inner.conns
	under.takeWrites()
	sizes := []int{8 << 10, 16 << 10, 64 << 10}
	// For one of these sizes, the header and body fill the buffer exactly.
	for size := 4<<10 - 200; size <= 4<<10; size++ {
		sizes = append(sizes, size)
	}
	for _, size := range sizes {
		get(size)
		if writes := under.takeWrites(); len(writes) != 1 {
			t.Errorf("%d bytes: writes %v", size, writes)
		}
	}
}

func TestCloseFlushesBufferedRecords(t *testing.T) {
	f := setUp(t, listen.Config{HoldTime: time.Hour})
	client, server, _ := f.connectTLS(t)
	want := bytes.Repeat([]byte("0123456789abcdef"), 3*record/16)
	go func() {
		_, _ = server.Write(want)
		_ = server.Close()
	}()
	if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
}

// The error from a background flush must be returned by all later writes.
func TestFlushErrorIsSticky(t *testing.T) {
	f := setUp(t, listen.Config{HoldTime: time.Hour})
	_, server, under := f.connectTLS(t)
	if _, err := server.Write(make([]byte, record)); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken pipe")
	under.failWith(broken)
	f.ConnState(server, http.StateIdle)
	under.failWith(nil)
	under.takeWrites()
	for range 2 {
		if _, err := server.Write([]byte("x")); !errors.Is(err, broken) {
			t.Errorf("write after a lost one: %v", err)
		}
	}
	if got := under.takeWrites(); len(got) != 0 {
		t.Errorf("a broken stream went on: %v", got)
	}
}

// Buffers are pooled, but two connections must never use the same one concurrently.
func TestConnectionsDoNotShareBuffers(t *testing.T) {
	f := setUp(t, listen.Config{HoldTime: time.Hour})
	clientA, a, _ := f.connectTLS(t)
	clientB, b, _ := f.connectTLS(t)
	for range 5 {
		doneA, doneB := readAll(clientA, 2*record), readAll(clientB, record)
		for _, step := range []func() error{
			func() error { _, err := a.Write(make([]byte, record)); return err },
			func() error { f.ConnState(a, http.StateIdle); return nil },
			func() error { _, err := b.Write(make([]byte, record)); return err },
			func() error { _, err := a.Write(make([]byte, record)); return err },
			func() error { f.ConnState(b, http.StateIdle); f.ConnState(a, http.StateIdle); return nil },
		} {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(<-doneA, <-doneB); err != nil {
			t.Fatal(err)
		}
	}
}
