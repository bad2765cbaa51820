package metabackup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/meta"
	"holdfast/meta/backup"
)

// overdueAfter is the age at which a backup is reported as a problem. It allows for several retries.
const overdueAfter = interval + 12*time.Hour

// Status describes the backups on the reachable drives. Its JSON encoding is a stable interface.
type Status struct {
	// Last is the time of the last backup of the group that was backed up least recently. It is
	// omitted if any group has no backup.
	Last time.Time `json:"last,omitzero"`
	// Oldest is the time of the oldest file. Records deleted after that time may still be stored.
	Oldest time.Time `json:"oldest,omitzero"`
	// Copies is the smallest number of copies of any group's last backup.
	Copies       int   `json:"copies"`
	WantedCopies int   `json:"wanted_copies"`
	StoredBytes  int64 `json:"stored_bytes"` // size of all files
	Running      bool  `json:"running"`
	Overdue      bool  `json:"overdue"`
	// Disabled explains why some or all nodes write no backups.
	Disabled string        `json:"disabled,omitempty"`
	Groups   []GroupStatus `json:"groups"`
	// Hold is set while any node keeps a hold.
	Hold *Hold `json:"hold,omitempty"`
}

// GroupStatus describes the last backup of a group.
type GroupStatus struct {
	Number uint32    `json:"number"`
	Last   time.Time `json:"last,omitzero"`
	Bytes  int64     `json:"bytes"`
	Copies int       `json:"copies"`
	// WrittenBytes is the progress of a running backup.
	WrittenBytes int64 `json:"written_bytes,omitempty"`
	// Failure is set if the most recent attempt failed.
	Failure *Failure `json:"failure,omitempty"`
}

// Summarize combines the reports of the storage nodes that responded, and lists notes
// for the operator. A nil report stands for a node whose release has no backups. groups includes the
// system group.
func Summarize(view *cluster.View, groups int, reports map[id.Node]*Report, now time.Time) (s *Status, notes []string) {
	inv := newInventory(view, reports, now)
	s = &Status{WantedCopies: min(maxCopies, len(inv.candidates)), Running: len(inv.running) > 0, Disabled: inv.disabledReason()}
	for group := range uint32(groups) {
		g := inv.groupStatus(group)
		if group == 0 || g.Last.Before(s.Last) {
			s.Last = g.Last
		}
		if group == 0 || g.Copies < s.Copies {
			s.Copies = g.Copies
		}
		s.Groups = append(s.Groups, g)
	}
	var lastStart time.Time
	for _, r := range reports {
		if r == nil {
			continue
		}
		if r.Hold.IsActive() {
			s.Hold = r.Hold
		}
		lastStart = later(lastStart, r.Started)
		for _, c := range r.Copies {
			if s.StoredBytes += c.Size; s.Oldest.IsZero() || c.Time.Before(s.Oldest) {
				s.Oldest = c.Time
			}
		}
		for _, text := range r.Unreadable {
			first, _, _ := strings.Cut(text, "\n")
			notes = append(notes, "an unreadable metadata backup is not deleted automatically; delete it once a newer backup exists: "+first)
		}
	}
	slices.Sort(notes)
	// A new or newly upgraded cluster needs time for its first backup.
	first := s.Last.IsZero() && (s.Running || now.Sub(lastStart) < startDelay+retryDelay)
	s.Overdue = s.Disabled == "" && len(reports) > 0 && !first && now.Sub(s.Last) > overdueAfter
	return s, append(notes, inv.unmanagedNotes()...)
}

// LastObjectBackup returns the time of the last backup of the object group that was backed up least
// recently. It ignores groups without a reachable backup, and returns the zero time if none has one.
func (j *Job) LastObjectBackup(ctx context.Context) (last time.Time) {
	inv := j.collect(ctx)
	for group := range inv.generations {
		if t := inv.newest(group).Time; group != meta.SystemGroup && (last.IsZero() || t.Before(last)) {
			last = t
		}
	}
	return last
}

func (inv *inventory) groupStatus(group uint32) GroupStatus {
	last := inv.newest(group)
	g := GroupStatus{Number: group, Last: last.Time, Bytes: last.Size, Copies: len(last.inUse)}
	if f, ok := inv.failures[group]; ok && !f.Time.Before(last.Time) {
		g.Failure = &f
	}
	for _, p := range inv.running {
		if p.Group == group {
			g.WrittenBytes = p.Bytes
		}
	}
	return g
}

// unmanagedNotes describes the backups that are never deleted automatically.
func (inv *inventory) unmanagedNotes() (notes []string) {
	if slices.ContainsFunc(inv.unmanaged, func(c Copy) bool { return c.Kept }) {
		notes = append(notes, fmt.Sprintf("some metadata backups are kept permanently, because their group was reset or they were renamed. "+
			"If objects are missing, see `holdfast rescue --help`; otherwise delete %s/*%s on the data drives", backup.DirName, backup.KeptSuffix))
	}
	if slices.ContainsFunc(inv.unmanaged, func(c Copy) bool { return !c.Kept }) {
		notes = append(notes, "some metadata backups are dated in the future, and are neither counted nor deleted; check the clocks")
	}
	return notes
}
