package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/reopen"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
	"holdfast/node"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

// startReopening lets drives be repaired: the replicas run. serve puts a drive into service, fleet has the state of all drives of
// the cluster.
func (s *storage) startReopening(serve func(*drive.Drive), fleet func() []node.Status) {
	s.serve = serve
	s.opener.Start(reopen.Config{Drives: s, Groups: s.host, Fleet: fleet, Serve: serve, Logger: s.cfg.Logger})
	for _, path := range s.late {
		s.opener.OpenWhenRoom(s.driveConfig(path), func(ctx context.Context) (*drive.Drive, error) {
			d, err := s.add(ctx, path)
			if err != nil && !kind.Is(err, kind.Full) { // else it is tried again
				s.unopened.set(path, err, "")
			}
			return d, err
		})
	}
}

// localFleet is the state of the drives here, which are all where there is one process.
func (s *storage) localFleet() (all []node.Status) {
	for _, d := range s.routes.All() {
		all = append(all, d.Status())
	}
	if directory := s.directory.Load(); directory != nil {
		return withoutGivenUp(all, directory.View())
	}
	return all
}

// withoutGivenUp leaves out the drives that are away for good: a corrupt drive must not wait for them.
func withoutGivenUp(all []node.Status, v *cluster.View) []node.Status {
	givenUp := map[id.Drive]bool{}
	for i := range v.Drives {
		d := &v.Drives[i]
		givenUp[d.ID] = d.State == metapb.Drive_GONE || d.State == metapb.Drive_RETIRED
	}
	return slices.DeleteFunc(all, func(st node.Status) bool { return st.Out && givenUp[st.ID] })
}

// Release implements reopen.Drives.
func (s *storage) Release(d id.Drive) error {
	s.routes.Remove(d)
	return s.host.RemoveDrive(d)
}

// Reopen implements reopen.Drives.
func (s *storage) Reopen(ctx context.Context, old *drive.Drive) (*drive.Drive, error) {
	path := old.Status().Path
	fresh, err := drive.Open(ctx, s.driveConfig(path))
	if err != nil {
		return nil, err
	}
	if fresh.ID() != old.ID() {
		return nil, errors.Join(fmt.Errorf("%s holds drive %s now, not %s", path, fresh.ID(), old.ID()), fresh.Close())
	}
	if err := s.host.AddDrive(ctx, replicaHandle(fresh)); err != nil {
		return nil, errors.Join(err, fresh.Close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.drives, old)
	if i < 0 { // the server has stopped meanwhile; the next start recovers the drive
		return nil, replica.ErrClosed
	}
	s.drives[i] = fresh
	return fresh, nil
}
