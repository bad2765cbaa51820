package record

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"
)

// bufferConn is a net.Conn backed by a bytes.Buffer.
type bufferConn struct {
	net.Conn
	bytes.Buffer
	writes int
}

func (c *bufferConn) Write(p []byte) (int, error) { c.writes++; return c.Buffer.Write(p) }
func (c *bufferConn) Read(p []byte) (int, error)  { return c.Buffer.Read(p) }
func (c *bufferConn) Close() error                { return nil }

// newTestConn returns a Conn with fixed keys, and its underlying bufferConn, which initially holds
// sent.
func newTestConn(t *testing.T, sent []byte) (*Conn, *bufferConn) {
	t.Helper()
	ours, theirs := &Keys{}, &Keys{}
	for _, k := range []*Keys{ours, theirs} {
		if err := k.derive(bytes.Repeat([]byte{7}, secretLen)); err != nil {
			t.Fatal(err)
		}
	}
	w := &bufferConn{Buffer: *bytes.NewBuffer(sent)}
	return New(w, ours, theirs, false), w
}

// http2Frame builds an HTTP/2 frame.
func http2Frame(kind, flags byte, payload []byte) []byte {
	n := len(payload)
	return append([]byte{byte(n >> 16), byte(n >> 8), byte(n), kind, flags, 0, 0, 0, 1}, payload...)
}

// Flipping a bit, or dropping, replaying or reordering a record, must be detected. No plaintext may
// be visible.
func TestTamperingDetected(t *testing.T) {
	sender, out := newTestConn(t, nil)
	body := bytes.Repeat([]byte("canary of the payload "), 3000)
	var want []byte
	var ends []int
	for n := range 4 {
		part := body[n*16_000 : (n+1)*16_000]
		if err := sender.WriteAll([]byte("canary of the header"), part); err != nil {
			t.Fatal(err)
		}
		want, ends = append(append(want, "canary of the header"...), part...), append(ends, out.Len())
	}
	sent := out.Bytes()
	if bytes.Contains(sent, []byte("canary")) {
		t.Fatal("what is sent can be read")
	}
	take := func(sent []byte) bool {
		c, _ := newTestConn(t, slices.Clone(sent))
		got, err := io.ReadAll(c)
		return err == nil && bytes.Equal(got, want)
	}
	if !take(sent) {
		t.Fatal("what nobody changed does not arrive")
	}
	for at := 0; at < len(sent); at++ {
		if at > 100 && at < len(sent)-100 && at%997 != 0 {
			continue
		}
		sent[at] ^= 1 << (at % 8)
		if take(sent) {
			t.Errorf("modification of byte %d was not detected", at)
		}
		sent[at] ^= 1 << (at % 8)
	}
	first, second, rest := sent[:ends[0]], sent[ends[0]:ends[1]], sent[ends[1]:]
	for name, changed := range map[string][]byte{
		"left out": slices.Concat(first, rest), "repeated": slices.Concat(first, first, second, rest),
		"moved": slices.Concat(second, first, rest), "cut off": sent[:len(sent)-1],
	} {
		if take(changed) {
			t.Errorf("records were %s, but this was not detected", name)
		}
	}
}

// io.EOF may be returned only at a record boundary.
func TestTruncatedRecordIsUnexpectedEOF(t *testing.T) {
	sender, out := newTestConn(t, nil)
	if err := sender.WriteAll(make([]byte, 1000)); err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{1, headerLen, 500, out.Len() - 1} {
		c, _ := newTestConn(t, slices.Clone(out.Bytes()[:n]))
		if _, err := c.Read(make([]byte, 2000)); err != io.ErrUnexpectedEOF {
			t.Errorf("after %d bytes: %v", n, err)
		}
	}
}

// Both sides must rotate keys at the same record without losing data.
func TestKeyRotation(t *testing.T) {
	sender, out := newTestConn(t, nil)
	reader, _ := newTestConn(t, nil)
	sender.writeKeys.count, reader.readKeys.count = maxKeyRecords-2, maxKeyRecords-2
	before := slices.Clone(sender.writeKeys.secret)
	for n := range byte(5) {
		if err := sender.WriteAll([]byte{n, n}); err != nil {
			t.Fatal(err)
		}
	}
	reader.Conn = out
	got, err := io.ReadAll(reader)
	if err != nil || !bytes.Equal(got, []byte{0, 0, 1, 1, 2, 2, 3, 3, 4, 4}) {
		t.Errorf("%v, %v", got, err)
	}
	if bytes.Equal(before, sender.writeKeys.secret) || sender.writeKeys.count != 3 {
		t.Errorf("the keys are the same after %d records", sender.writeKeys.count)
	}
}

// The frames of a block must be written in few system calls. A full frame must be flushed even if
// no other follows.
func TestWritesCoalesced(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	sender, out := newTestConn(t, nil)
	sender.flushTimer = time.NewTimer(time.Hour) // Disable timed flushes, so that a slow machine does not affect the count.
	block := make([]byte, 512<<10)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(block)
	var want []byte
	for rest := block; len(rest) > 0; rest = rest[min(len(rest), maxRecord):] {
		part := rest[:min(len(rest), maxRecord)]
		last := byte(0)
		if len(part) == len(rest) {
			last = 1 // END_STREAM
		}
		f := http2Frame(0, last, part)
		for _, p := range [][]byte{f[:frameHeaderLen], f[frameHeaderLen : frameHeaderLen+5], f[frameHeaderLen+5:]} { // as gRPC does
			if n, err := sender.Write(p); n != len(p) || err != nil {
				t.Fatal(n, err)
			}
		}
		want = append(want, f...)
	}
	if out.writes > len(block)/writeBatchLen+1 {
		t.Errorf("%d system calls for %d bytes", out.writes, len(block))
	}
	reader, _ := newTestConn(t, out.Bytes())
	if got, err := io.ReadAll(reader); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d of %d bytes arrived, %v", len(got), len(want), err)
	}

	alone, _ := newTestConn(t, nil)
	alone.Conn = near
	if _, err := alone.Write(http2Frame(0, 0, block[:maxRecord])); err != nil {
		t.Fatal(err)
	}
	reader, _ = newTestConn(t, nil)
	reader.Conn = far
	_ = far.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadFull(reader, make([]byte, frameHeaderLen+maxRecord)); err != nil {
		t.Errorf("a frame that none follows: %v", err)
	}
}
