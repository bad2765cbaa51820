package server

import (
	"context"

	"holdfast/cluster/operations"
	"holdfast/internal/id"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// lostObjects finds the object versions that cannot be read because too few of their shards are
// available.
type lostObjects struct{ s *server }

// driveAvailability returns a function that reports whether a drive is available now and whether it
// may become available again. The function uses a snapshot of the current drive states.
func (l lostObjects) driveAvailability() object.DriveStatusFunc {
	view := l.s.directory.View()
	removed := map[id.Node]bool{}
	for i := range view.Nodes {
		removed[view.Nodes[i].ID] = view.Nodes[i].Removed
	}
	type is struct{ now, again bool }
	all := make(map[id.Drive]is, len(view.Drives))
	for i := range view.Drives {
		d := &view.Drives[i]
		reached, ok := l.s.core.drives.Drive(d.ID)
		all[d.ID] = is{ok && d.Alive && !reached.Status().Out, !d.Removed && !removed[d.Node] && d.State != metapb.Drive_RETIRED}
	}
	return func(d id.Drive) (now, again bool) {
		s, known := all[d]
		// Assume that an unknown drive may become available again. After recovery with the revive
		// command, the metadata may not list every drive.
		return s.now, s.again || !known
	}
}

// PendingRollback implements admin.LostVersionFinder.
func (l lostObjects) PendingRollback(ctx context.Context) (*operations.Rollback, error) {
	return l.s.operator.PendingRollback(ctx)
}

// FindLostVersions implements admin.LostVersionFinder.
func (l lostObjects) FindLostVersions(ctx context.Context, bucket string, cursor *object.LostCursor, confirm string) (*object.LostPage, error) {
	e, serving, cluster := l.s.engine.Load(), l.driveAvailability(), l.s.core.storage.cluster.String()
	if confirm != "" && confirm != cluster {
		return nil, &operations.RejectedError{Code: operations.CodeInvalid, Reason: "to confirm that the data should be marked as lost, specify the cluster ID, " + cluster}
	}
	if confirm == "" && cursor != nil && cursor.Missing != nil {
		rollback, err := l.PendingRollback(ctx)
		if err != nil || rollback == nil {
			return &object.LostPage{}, err
		}
		return l.s.findMissingVersions(ctx, bucket, cursor, rollback)
	}
	page, err := e.FindLostVersions(ctx, bucket, cursor, serving, l.s.operator.UnreadableData)
	if err == nil && confirm == "" && page.Next == nil {
		page.Next = &object.LostCursor{Missing: []byte{0}} // precedes all positions
	}
	for i := 0; err == nil && confirm != "" && i < len(page.Lost); i++ {
		if v := &page.Lost[i]; !v.Away && !v.Corrupt {
			err = e.MarkVersionLost(ctx, v, serving)
		}
	}
	return page, err
}
