package rescue

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
	"holdfast/rescue/disk"
)

// source is a state of a group: the records of one replica, continued by the log of another.
type source struct{ base, log *disk.Replica }

// sourceSet holds the states from which a group is reconstructed.
type sourceSet struct {
	// replicas lists the copies of one history, with the most recent usable log first.
	replicas []*disk.Replica
	// witnesses lists the copies whose logs show what their voters have acknowledged.
	witnesses []*disk.Replica
	// sources starts with the latest state. Further states are added only if they may hold records
	// that the latest state has lost, because they can also hold records that were deleted.
	sources []source
	// incomplete is set if records or commands are known to be missing.
	incomplete bool
}

// selectSources chooses the sources among the copies of one history. It chooses none if it is lost.
func selectSources(replicas, witnesses []*disk.Replica) sourceSet {
	s := sourceSet{witnesses: witnesses, replicas: slices.SortedStableFunc(slices.Values(replicas), func(a, b *disk.Replica) int {
		return cmp.Or(compareLogPositions(b.Last, a.Last), cmp.Compare(a.Origin, b.Origin), cmp.Compare(b.Applied, a.Applied), b.Taken.Compare(a.Taken))
	})}
	if s.addSources(anyReplica); len(s.sources) == 0 {
		if slices.ContainsFunc(replicas, hasEntries) { // the end of a log still holds complete versions
			s.sources, s.incomplete = []source{{new(disk.Replica), new(disk.Replica)}}, true
		}
		return s
	}
	latest := s.sources[0].log
	s.incomplete = slices.ContainsFunc(replicas, func(r *disk.Replica) bool { return compareLogPositions(r.LastSeen, latest.Last) > 0 })
	if s.incomplete || s.mayLackCommits() {
		// A damaged database may be more recent than it appears, if it has lost its applied index.
		for _, damaged := range s.replicas {
			if damaged.Group == disk.UnknownGroup || damaged.Origin == disk.Live && damaged.Damage() != nil {
				s.addSources(func(r *disk.Replica) bool { return r == damaged })
			}
		}
	}
	return s
}

func anyReplica(*disk.Replica) bool { return true }

func hasEntries(r *disk.Replica) bool { _, index := r.Last(); return index > 0 }

// addSources adds the latest state that is based on one of the eligible replicas. As long as the
// added state is damaged, it also adds the next one.
func (s *sourceSet) addSources(eligible func(*disk.Replica) bool) {
	bases := slices.DeleteFunc(slices.Clone(s.replicas), func(r *disk.Replica) bool { return !r.HasBaseState || !eligible(r) })
	// Backups come last, because checking a backup for damage reads the entire file.
	slices.SortStableFunc(bases, func(a, b *disk.Replica) int {
		return cmp.Or(cmp.Compare(a.Origin, b.Origin), cmp.Compare(b.Applied, a.Applied))
	})
	for _, log := range s.replicas {
		usable := slices.DeleteFunc(slices.Clone(bases), func(r *disk.Replica) bool { return !log.ContinuesFrom(r) })
		if i := slices.IndexFunc(usable, func(r *disk.Replica) bool { return r.Damage() == nil }); i >= 0 {
			s.add(source{usable[i], log})
			return
		}
		for _, base := range usable {
			s.add(source{base, log})
		}
	}
}

// add appends a source, unless its base or an intact copy of the same backup is already in use.
func (s *sourceSet) add(next source) {
	if !slices.ContainsFunc(s.sources, func(old source) bool {
		return old.base == next.base || old.base.Origin == disk.Backup && old.base.Taken.Equal(next.base.Taken) && old.base.Damage() == nil
	}) {
		s.sources = append(s.sources, next)
	}
}

// isMerged reports whether the group has no single intact state.
func (s *sourceSet) isMerged() bool {
	return len(s.sources) > 1 || len(s.sources) == 1 && s.sources[0].base.Damage() != nil
}

// replay calls apply for each command that follows the records of a source. That includes the
// commands after a gap in the logs, which would otherwise be lost together with the gap.
func (s *sourceSet) replay(from source, apply func(index uint64, cmd *metapb.Command) error) {
	visit := func(index uint64, b []byte) error {
		cmd := &metapb.Command{}
		if err := proto.Unmarshal(b, cmd); err != nil {
			return fmt.Errorf("decode command %d of group %d: %w", index, from.base.Group, err)
		}
		return apply(index, cmd)
	}
	if from.log.Commands(from.base.Applied, visit) != nil {
		s.incomplete = true
	}
	if from.log.LaterCommands(s.replicas, visit) != nil {
		s.incomplete = true
	}
}

// mayLackCommits reports whether the voters without an intact log could form a quorum. If so, they
// may have committed commands that none of the available replicas has.
func (s *sourceSet) mayLackCommits() bool {
	if len(s.sources) > 0 && (s.sources[0].log.Origin != disk.Live || s.sources[0].log.IsSuperseded()) {
		return true
	}
	for _, newest := range s.replicas {
		if voters := newest.Voters(); len(voters) > 0 {
			quorum := len(voters)/2 + 1
			missing := slices.DeleteFunc(voters, func(v uint64) bool {
				return slices.ContainsFunc(s.witnesses, func(r *disk.Replica) bool { return r.RaftID == v && r.HasIntactLog() })
			})
			return len(missing) >= quorum
		}
	}
	return false
}

// compareLogPositions compares two log positions by term, then by index.
func compareLogPositions(a, b func() (term, index uint64)) int {
	termA, indexA := a()
	termB, indexB := b()
	return cmp.Or(cmp.Compare(termA, termB), cmp.Compare(indexA, indexB))
}
