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
	// clientWindow is how long a disk counts as busy after a client request.
	clientWindow = time.Second
	// restFactor is the time for which background work leaves a busy disk to the clients after each
	// call, as a multiple of the call's duration. Background work thus gets a quarter of the time.
	restFactor = 3
	// maxYield is the longest time that a background call waits for its turn. A copy waits on both
	// drives, and must still reach the minimum transfer rate of 256 KiB per second. The limit also
	// keeps one hung call from blocking all others.
	maxYield = 250 * time.Millisecond
	// idleLookahead is how far a background scan reads ahead while no client uses the disk. The
	// disk then keeps working while the data is verified.
	idleLookahead = 4 << 20
)

// backgroundGate makes background work yield to clients. A hard disk serves one request at a time,
// so each queued background request delays a client by a seek and a transfer. While clients are
// using the disk, the gate admits one background call at a time and rests after each. A nil gate
// admits everything.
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

// begin records a client request, or waits until a background call may proceed. The caller must end
// the returned turn.
func (g *backgroundGate) begin(ctx context.Context) diskTurn {
	if g == nil {
		return diskTurn{}
	}
	if !node.IsBackground(ctx) {
		g.busyUntil.Store(int64(time.Since(g.created) + clientWindow))
		return diskTurn{}
	}
	if !g.isBusy() {
		return diskTurn{}
	}
	ctx, cancel := context.WithTimeout(ctx, maxYield)
	defer cancel()
	select {
	case g.slot <- struct{}{}:
	case <-ctx.Done():
		return diskTurn{}
	}
	_ = wait.Sleep(ctx, time.Until(g.restsUntil))
	return diskTurn{gate: g, began: time.Now()}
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
		t.gate.restsUntil = time.Now().Add(restFactor * time.Since(t.began))
		<-t.gate.slot
	}
}

// run calls fn with a turn. During a long read, fn calls the pacer to let clients in.
func (g *backgroundGate) run(ctx context.Context, fn func(vfs.Pacer) error) error {
	turn := g.begin(ctx)
	defer func() { turn.end() }()
	return fn(func() int64 {
		turn.end()
		turn = g.begin(ctx)
		return g.lookahead()
	})
}
