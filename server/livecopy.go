package server

import (
	"context"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/node/drive"
)

func (s *storage) listDrives() []*drive.Drive {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.drives)
}

// hasLiveCopy reports whether a local drive was copied from a running server, and is not in service yet.
func (s *storage) hasLiveCopy() bool {
	return slices.ContainsFunc(s.listDrives(), isLiveCopy)
}

func isLiveCopy(d *drive.Drive) bool {
	_, copied := d.LiveCopy()
	return copied
}

// joinAndWaitReady calls join, and waits until all groups have leaders. If the drives were copied from
// running servers, it recovers the groups meanwhile. Later damage always needs an operator.
func (s *server) joinAndWaitReady(ctx context.Context) error {
	st := s.core.storage
	if st.hasLiveCopy() {
		defer startBackground(func(ctx context.Context) { s.reviver.ResumeLiveCopy(ctx, s.localDrivesIfComplete) })()
	}
	if err := s.join(ctx); err != nil {
		return err
	}
	if err := s.core.meta.WaitReady(ctx); err != nil {
		return err
	}
	st.ready.Store(true)
	drives := st.listDrives()
	wait.ExceptStragglers(len(drives), time.Second, func(i int) bool {
		st.markInService(drives[i])
		return true
	})
	return nil
}

// markInService calls d.MarkInService if the server is ready.
func (s *storage) markInService(d *drive.Drive) {
	if !s.ready.Load() || d.Status().Out {
		return
	}
	if err := d.MarkInService(); err != nil {
		s.cfg.Logger.Warn("cannot record that a drive is in service; will retry when it is reopened", "drive", d.ID(), "error", err)
	}
}

// localDrivesIfComplete returns the local drives, or nil unless all of them are open and all nodes in
// --join respond.
func (s *server) localDrivesIfComplete() (drives []id.Drive) {
	st := s.core.storage
	if f := s.frontend.former.Load(); len(st.unopened.list())+len(st.emptyDirs) > 0 || f != nil && len(f.UnreachableAddresses()) > 0 {
		return nil
	}
	for _, d := range st.listDrives() {
		drives = append(drives, d.ID())
	}
	return drives
}

// recordLiveCopy records a recovery if the cluster runs on copies of running drives. Even if their
// metadata needed no repair, it can be older than their shards.
func (s *server) recordLiveCopy(ctx context.Context) error {
	if !s.core.storage.hasLiveCopy() || !s.reviver.IsLiveCopy(ctx) {
		return ctx.Err()
	}
	return cluster.RecordUnannouncedRollback(ctx, s.core.meta, s.startTime.String(), time.Now())
}
