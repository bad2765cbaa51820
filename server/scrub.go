package server

import (
	"context"
	"io"

	"holdfast/cluster/repair"
	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// verifyGroupObjects reads and verifies all objects in a group for a deep scrub.
func (s *server) examine(ctx context.Context, group uint32, sink io.Writer, report func(part float64)) (repair.Objects, error) {
	e := s.engine.Load()
	if e == nil {
		return repair.Objects{}, kind.New(kind.Unavailable, "the node is starting")
	}
	x, err := e.Examine(ctx, group, sink, report)
	return repair.Objects{Read: x.Read, Damaged: x.Damaged, Closed: x.Customer, Unread: x.Unread}, err
}

// onDataRebuilt evicts cached blocks and clears the suspect mark after silently corrupted shards
// have been rebuilt.
func (s *server) forgetData(data []id.Data) {
	s.mu.Lock()
	c := s.core
	s.mu.Unlock()
	if c == nil {
		return
	}
	for _, d := range data {
		c.fanout.Forget(d)
	}
	if e := s.engine.Load(); e != nil {
		e.Trust(data...)
	}
}

// markDataSuspect marks data whose shards are inconsistent when the corrupt shard cannot be
// identified.
func (s *server) doubtData(data []id.Data) {
	if e := s.engine.Load(); e != nil {
		e.Doubt(data)
	}
}

// broadcastRebuilt notifies all nodes, including this one, that corrupt shards of data have been
// rebuilt.
func (s *server) changed(data id.Data) {
	s.forgetData([]id.Data{data})
	if s.network != nil {
		s.network.notices.Changed(data)
	}
}

// broadcastSuspect notifies all nodes, including this one, that the shards of data are
// inconsistent.
func (s *server) doubted(data id.Data) {
	s.doubtData([]id.Data{data})
	if s.network != nil {
		s.network.notices.Doubted(data)
	}
}
