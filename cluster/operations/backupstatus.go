package operations

import (
	"holdfast/cluster"
	"holdfast/cluster/metabackup"
	"holdfast/internal/health"
	"holdfast/internal/id"
)

// addBackupStatus adds the state of the metadata backups, which does not affect redundancy.
func (s *Status) addBackupStatus(l *health.List, view *cluster.View, reports []nodeReport) {
	byNode, supported := map[id.Node]*metabackup.Report{}, false
	for i := range reports {
		r := &reports[i]
		if supported = supported || r.Backups != nil; r.err == nil && r.node.Storage {
			byNode[r.node.ID] = r.Backups
		}
	}
	if supported {
		var notes []string
		s.Backup, notes = metabackup.Summarize(view, len(s.Groups), byNode, s.At)
		addTexts(l, health.CleanupNeeded, wholeCluster(), "", notes)
	}
}
