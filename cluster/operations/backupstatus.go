package operations

import (
	"holdfast/cluster"
	"holdfast/cluster/metabackup"
	"holdfast/internal/id"
)

// addBackupStatus adds the state of the metadata backups, which does not affect redundancy.
func (s *Status) addBackupStatus(view *cluster.View, reports []nodeReport) {
	byNode, supported := map[id.Node]*metabackup.Report{}, false
	for i := range reports {
		r := &reports[i]
		if supported = supported || r.Backups != nil; r.err == nil && r.node.Storage {
			byNode[r.node.ID] = r.Backups
		}
	}
	if supported {
		status, problems, notes := metabackup.Summarize(view, len(s.Groups), byNode, s.At)
		s.Backup, s.Problems, s.Notes = status, append(s.Problems, problems...), append(s.Notes, notes...)
	}
}
