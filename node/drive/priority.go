package drive

import (
	"context"
	"sync/atomic"
	"time"

	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/node"
)

const (
	// clientActivityWindow is how long a disk counts as busy after a client request.
	clientActivityWindow = time.Second
	// pauseFactor sets how long background work pauses after each call while the disk is busy, as a
	// multiple of the call's duration. Background work thus gets a quarter of the disk's time.
	pauseFactor = 3
	// maxBackgroundWait is the maximum time that a background call waits for its turn. A shard copy
	// waits on both the source and the destination drive, and must still reach the minimum transfer
	// rate of 256 KiB per second. The limit also keeps one hung call from blocking all others.
	maxBackgroundWait = 250 * time.Millisecond
	// idleLookahead is the number of bytes that a background scan reads ahead while no client is
	// using the disk. Reading ahead lets disk I/O overlap with verification.
	idleLookahead = 4 << 20
)

// backgroundGate makes background work yield to clients. A hard disk serves one request at a time,
// so each queued background request delays a client by a seek and a transfer. While clients are
// using the disk, the gate admits one background call at a time and pauses after each call. A nil
// gate admits all calls immediately.
type backgroundGate struct {
	created    time.Time
	busyUntil  atomic.Int64  // end of the client window, as a duration since created
	slot       chan struct{} // held by the background call that has the turn
	restsUntil time.Time     // guarded by slot
}

func newBackgroundGate() *backgroundGate {
	return &backgroundGate{created: time.Now(), slot: make(chan struct{}, 1)}
}

// diskTurn is a caller's permission to use the disk.
type diskTurn struct {
	gate  *backgroundGate // nil unless the caller holds the slot
	began time.Time
}

// begin starts a turn on the disk. For a client request, it marks the disk as busy and returns
// immediately. For a background call, it waits until the call may proceed. The caller must call end
// on the result.
func (g *backgroundGate) begin(ctx context.Context) diskTurn {
	if g == nil {
		return diskTurn{}
	}
	if !node.IsBackground(ctx) {
		g.noteCall(ctx)
		return diskTurn{}
	}
	if !g.isBusy() {
		return diskTurn{}
	}
	ctx, cancel := context.WithTimeout(ctx, maxBackgroundWait)
	defer cancel()
	select {
	case g.slot <- struct{}{}:
	case <-ctx.Done():
		return diskTurn{}
	}
	_ = wait.Sleep(ctx, time.Until(g.restsUntil))
	return diskTurn{gate: g, began: time.Now()}
}

// noteCall marks the disk as busy if ctx belongs to a client request.
func (g *backgroundGate) noteCall(ctx context.Context) {
	if !node.IsBackground(ctx) {
		g.busyUntil.Store(int64(time.Since(g.created) + clientActivityWindow))
	}
}

// isBusy reports whether a client has used the disk recently.
func (g *backgroundGate) isBusy() bool {
	return g != nil && time.Since(g.created) < time.Duration(g.busyUntil.Load())
}

// lookahead returns the number of bytes that a background scan may load in advance.
func (g *backgroundGate) lookahead() int64 {
	if g.isBusy() {
		return 0
	}
	return idleLookahead
}

func (t diskTurn) end() {
	if t.gate != nil {
		t.gate.restsUntil = time.Now().Add(pauseFactor * time.Since(t.began))
		<-t.gate.slot
	}
}

// run calls fn between begin and end. During a long read, fn should call the pacer periodically to
// yield to client requests.
func (g *backgroundGate) run(ctx context.Context, fn func(vfs.Pacer) error) error {
	turn := g.begin(ctx)
	defer func() { turn.end() }()
	return fn(func() int64 {
		turn.end()
		turn = g.begin(ctx)
		return g.lookahead()
	})
}
