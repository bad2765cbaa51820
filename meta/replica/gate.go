package replica

import (
	"sync"
	"sync/atomic"
)

// gate counts the users of a drive, so that the drive is not closed while it is in use. It is
// lock-free because every read passes through it.
type gate struct {
	users atomic.Int64 // number of users, plus gateClosed once the gate is closed
	idle  chan struct{}
	once  sync.Once
}

const gateClosed = 1 << 62

func newGate() *gate { return &gate{idle: make(chan struct{})} }

// enter registers the caller as a user until it calls leave. It returns false if the gate is
// closed.
func (g *gate) enter() bool {
	if g.users.Add(1) > gateClosed {
		g.leave()
		return false
	}
	return true
}

func (g *gate) leave() {
	if g.users.Add(-1) == gateClosed {
		g.once.Do(func() { close(g.idle) })
	}
}

// close rejects new users and waits for the current ones to leave.
func (g *gate) close() {
	if g.users.Add(gateClosed) == gateClosed {
		g.once.Do(func() { close(g.idle) })
	}
	<-g.idle
}
