package rpc

import (
	"context"
	"errors"
	"io"
	"os"
	"time"
)

// A process is stalled if it takes longer than stallDelay plus stallRoundTrips round trips to close
// a connection.
const (
	stallDelay      = 100 * time.Millisecond
	stallRoundTrips = 5
)

// IsStalled reports whether the peer at address is running but not responding, as when it is
// starved of CPU or suspended. It returns false if the peer is stopped or the network is down.
//
// The peer's kernel accepts a connection, but only its process can close it. IsStalled therefore
// connects, sends EOF, and compares the times that the two steps take. ctx limits the first step.
func (p *Pool) IsStalled(ctx context.Context, address string) bool {
	start := time.Now()
	conn, err := p.connect(ctx, address, p.path(address))
	if err != nil {
		return false
	}
	defer conn.Close()
	deadline := time.Now().Add(stallDelay + stallRoundTrips*time.Since(start))
	tcp, ok := conn.(interface{ CloseWrite() error })
	if !ok || tcp.CloseWrite() != nil || conn.SetReadDeadline(deadline) != nil {
		return false
	}
	_, err = io.Copy(io.Discard, conn)
	return errors.Is(err, os.ErrDeadlineExceeded)
}
