package server

import (
	"context"
	"io"

	"holdfast/cluster/repair"
	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// verifyGroupObjects reads and verifies all objects in a group. It is called during a deep scrub.
func (s *server) verifyGroupObjects(ctx context.Context, group uint32, sink io.Writer, reportProgress func(fraction float64)) (repair.ObjectCounts, error) {
	e := s.engine.Load()
	if e == nil {
		return repair.ObjectCounts{}, kind.New(kind.Unavailable, "the node is starting")
	}
	x, err := e.VerifyObjects(ctx, group, sink, reportProgress)
	return repair.ObjectCounts{Read: x.Read, Damaged: x.Damaged, Closed: x.KeyUnavailable, Unread: x.Unreadable}, err
}

// onDataRebuilt is called after shards with silent corruption have been rebuilt. It evicts the data
// from the block cache and stops treating it as suspect.
func (s *server) onDataRebuilt(dataIDs []id.Data) {
	s.mu.Lock()
	c := s.core
	s.mu.Unlock()
	if c == nil {
		return
	}
	for _, d := range dataIDs {
		c.fanout.EvictCached(d)
	}
	if e := s.engine.Load(); e != nil {
		e.ClearSuspect(dataIDs...)
	}
}

// markDataSuspect records that the given data may be corrupt. It is called when the shards are
// inconsistent but the corrupt shard cannot be identified.
func (s *server) markDataSuspect(dataIDs []id.Data) {
	if e := s.engine.Load(); e != nil {
		e.MarkSuspect(dataIDs)
	}
}

// broadcastRebuilt notifies all nodes, including this one, that the corrupt shards of dataID have
// been rebuilt.
func (s *server) broadcastRebuilt(dataID id.Data) {
	s.onDataRebuilt([]id.Data{dataID})
	if s.network != nil {
		s.network.broadcaster.QueueDataChanged(dataID)
	}
}

// broadcastSuspect notifies all nodes, including this one, that the shards of dataID are
// inconsistent.
func (s *server) broadcastSuspect(dataID id.Data) {
	s.markDataSuspect([]id.Data{dataID})
	if s.network != nil {
		s.network.broadcaster.QueueDataSuspect(dataID)
	}
}
