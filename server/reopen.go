package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/reopen"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/node"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

// startReopener enables the automatic recovery of drives that are offline or damaged. The replicas
// must already be running. The serve callback puts a drive into service. The driveStatuses callback
// returns the status of all drives in the cluster, and groupStatus the status of all groups.
func (s *storage) startReopener(serve func(*drive.Drive), driveStatuses func() []node.Status, groupStatus func(context.Context) raftgroup.Status) {
	s.serve = func(d *drive.Drive) {
		wait.Signal(s.opened)
		serve(d)
		s.markInService(d)
	}
	dataDrives := func() []node.Status { // only they count toward the shards that a write needs
		return slices.DeleteFunc(driveStatuses(), func(st node.Status) bool { return s.currentView().IsMetadata(st.ID) })
	}
	scheme := func() erasure.Scheme { return s.currentView().Scheme }
	s.opener.Start(reopen.Config{
		Drives: s, Groups: s.host, GroupStatus: groupStatus, DriveStatuses: dataDrives, Scheme: scheme, Serve: s.serve, Logger: s.cfg.Logger,
	})
	for _, path := range s.latePaths {
		s.openInBackground(path)
	}
}

// localDriveStatuses returns the status of this node's drives. On a standalone server, the result
// covers the whole cluster.
func (s *storage) localDriveStatuses() (statuses []node.Status) {
	for _, d := range s.routes.All() {
		statuses = append(statuses, d.Status())
	}
	if directory := s.directory.Load(); directory != nil {
		return withoutLostDrives(statuses, directory.View())
	}
	return statuses
}

// withoutLostDrives filters out the drives that are permanently offline, so that the repair of a
// corrupt drive does not wait for them.
func withoutLostDrives(statuses []node.Status, view *cluster.View) []node.Status {
	return slices.DeleteFunc(statuses, func(st node.Status) bool { return st.Out && isDriveLost(view, st.ID) })
}

func isDriveLost(view *cluster.View, d id.Drive) bool {
	return slices.ContainsFunc(view.Drives, func(v cluster.DriveView) bool {
		return v.ID == d && (v.State == metapb.Drive_GONE || v.State == metapb.Drive_RETIRED)
	})
}

// Release implements reopen.Drives.
func (s *storage) Release(d id.Drive) error {
	s.routes.Remove(d)
	return s.host.RemoveDrive(d)
}

// Reopen implements reopen.Drives.
func (s *storage) Reopen(ctx context.Context, old *drive.Drive, suspect error) (*drive.Drive, error) {
	config := s.driveConfig(old.Status().Path)
	config.Suspect = suspect
	fresh, err := s.openAndStartReplicas(ctx, config, old.ID())
	if err != nil {
		s.unopened.set(config.Path, err, retryAdvice(err))
		return nil, err
	}
	s.unopened.remove(config.Path)
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.drives, old)
	if i < 0 { // the server has stopped in the meantime; the next start recovers the drive
		return nil, replica.ErrClosed
	}
	s.drives[i] = fresh
	return fresh, nil
}

// openAndStartReplicas opens a drive on a running node and starts its replicas. If wantID is not
// zero, the drive must have that ID. After a kind.Full error, the caller should retry once space is
// available.
func (s *storage) openAndStartReplicas(ctx context.Context, config drive.Config, wantID id.Drive) (*drive.Drive, error) {
	path := filepath.Clean(config.Path)
	// Close the drive if an earlier attempt left it open. An error from closing it matters only if
	// the drive stays open. In other cases, Open either recovers the drive or reports the problem.
	if before, ok := s.unclosed.LoadAndDelete(path); ok {
		if err := s.closeUnusedDrive(path, before.(*drive.Drive)); errors.Is(err, drive.ErrStillOpen) {
			return nil, err
		}
	}
	d, err := drive.Open(ctx, config)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	if !wantID.IsZero() && d.ID() != wantID {
		err = fmt.Errorf("%s now contains drive %s, expected %s", path, d.ID(), wantID)
	} else if err = s.host.AddDrive(ctx, replicaHandle(d)); vfs.IsFull(err) {
		err = kind.Wrap(kind.Full, err, "open %s", path)
	}
	if err != nil {
		return nil, errors.Join(cmp.Or(d.KeptDamage(), err), s.closeUnusedDrive(path, d))
	}
	return d, nil
}

// closeUnusedDrive closes a drive that was never put into service. Closing can fail and leave the
// drive locked, for example if its disk is full. The next call to openAndStartReplicas then closes
// the drive.
func (s *storage) closeUnusedDrive(path string, d *drive.Drive) error {
	err := d.Close()
	if errors.Is(err, drive.ErrStillOpen) {
		s.unclosed.Store(path, d)
	}
	return err
}
