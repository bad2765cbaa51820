package gossip

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// holdStream connects from a host to node 1, and sends a message of size bytes except for the last
// one. It adds the bytes that the node accepted to held, and subtracts them when the node closes
// the connection.
func holdStream(w *testCluster, from string, size int, open, held *atomic.Int64) {
	client, server := net.Pipe()
	dest, _ := w.net.route(from, hostIP(1)+":9002")
	dest.streams <- &pipe{Conn: server, from: dest.address, to: from + ":1"}
	open.Add(1)
	go func() {
		defer open.Add(-1)
		defer client.Close()
		sent, chunk := 0, make([]byte, min(size, 32<<10))
		_, err := client.Write(binary.BigEndian.AppendUint32([]byte{10}, uint32(size)))
		for err == nil && sent < size-1 {
			var n int
			n, err = client.Write(chunk[:min(len(chunk), size-1-sent)])
			sent += n
			held.Add(int64(n))
		}
		_, _ = client.Read(chunk)
		held.Add(-int64(sent))
	}()
}

func TestPeerJoinsDuringStreamFlood(t *testing.T) {
	for _, c := range []struct {
		name          string
		streams, size int
		from          func(i int) string
	}{
		{"idle", 2 * maxStreams, 2, func(int) string { return hostIP(99) }},
		{"idle from many hosts", 2 * maxStreams, 2, func(i int) string { return net.IPv4(10, 1, byte(i>>8), byte(i)).String() }},
		{"idle from the host of the peer", 2 * maxStreams, 2, func(int) string { return hostIP(2) }},
		{"large", 12, maxStreamBytes / 4, func(i int) string { return hostIP(99 + i) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestCluster(t)
				defer w.close()
				w.start(1, nil)
				var open, held atomic.Int64
				for i := range c.streams {
					holdStream(w, c.from(i), c.size, &open, &held)
					synctest.Wait()
				}
				if open.Load() == 0 || open.Load() > maxStreams || held.Load() > maxBufferedBytes {
					t.Errorf("the node holds %d streams with %d bytes", open.Load(), held.Load())
				}
				w.start(2, nil)
				synctest.Wait() // no time passes, so no stream has timed out
				if len(w.all[1].Members()) != 1 || len(w.all[2].Members()) != 1 {
					t.Error("the peer did not join at its first attempt")
				}
				if got := w.logs[1].count("gossip connections"); got != 1 {
					t.Errorf("%d warnings, want 1:\n%s", got, w.logs[1])
				}
			})
		})
	}
}

func TestOversizedStreamIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.start(1, nil)
		var open, held atomic.Int64
		holdStream(w, hostIP(99), maxStreamBytes+64<<10, &open, &held)
		synctest.Wait()
		if open.Load() != 0 {
			t.Errorf("the node holds %d bytes of one stream", held.Load())
		}
	})
}

func TestFloodFromOneHostDoesNotEvictOlderStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.start(1, nil)
		var slowPeer, flood, held atomic.Int64
		holdStream(w, hostIP(2), 1000, &slowPeer, &held)
		for range 2 * maxStreams {
			holdStream(w, hostIP(99), 2, &flood, &held)
		}
		synctest.Wait()
		if slowPeer.Load() != 1 || flood.Load() != maxStreams-1 {
			t.Errorf("the peer has %d streams and the flooding host %d", slowPeer.Load(), flood.Load())
		}
	})
}

func TestOversizedSeedResponseIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		seed := w.net.open(hostIP(1))
		w.start(2, nil)
		conn := <-seed.streams
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		if _, err := conn.Read(make([]byte, 4096)); err != nil {
			t.Fatal(err)
		}
		const size = maxStreamBytes + 64<<10
		_, err := conn.Write(append(binary.BigEndian.AppendUint32([]byte{10}, size), make([]byte, size)...))
		if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("write returned %v, want a closed connection", err)
		}
	})
}

func TestOversizedMessageIsRejectedByItsHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		conn := (&streamLimiter{onDrop: func(string) {}}).add(server)
		go func() {
			for _, b := range binary.BigEndian.AppendUint32([]byte{10}, maxStreamBytes) {
				_, _ = client.Write([]byte{b})
			}
			client.Close()
		}()
		if _, err := io.ReadAll(conn); !errors.Is(err, errStreamTooLarge) {
			t.Errorf("read returned %v, want %v", err, errStreamTooLarge)
		}
	})
}

func TestLargeMessagesAreRateLimitedPerHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &streamLimiter{onDrop: func(string) {}}
		accepts := func(from string, size int) bool {
			client, server := net.Pipe()
			conn := l.add(&pipe{Conn: server, from: hostIP(1) + ":1", to: from + ":1"})
			defer conn.Close()
			go func() {
				defer client.Close()
				_, _ = client.Write(append(binary.BigEndian.AppendUint32([]byte{10}, uint32(size-5)), make([]byte, size-5)...))
			}()
			_, err := io.Copy(io.Discard, conn)
			return err == nil
		}
		for i, want := range []bool{true, true, false} {
			if got := accepts(hostIP(2), maxStreamBytes); got != want {
				t.Errorf("message %d of the maximum size: accepted = %t, want %t", i+1, got, want)
			}
		}
		if !accepts(hostIP(2), 1000) || !accepts(hostIP(3), maxStreamBytes) {
			t.Error("the limit affects small messages or other hosts")
		}
		for range 4 {
			time.Sleep(pushPullInterval)
			if !accepts(hostIP(2), maxStreamBytes) {
				t.Error("the periodic exchange of the largest member list was rejected")
			}
		}
	})
}
