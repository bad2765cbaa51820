package disk

import (
	"encoding/json"
	"path/filepath"
	"slices"

	"holdfast/internal/vfs"
	"holdfast/meta/history"
)

// maxStartFileBytes is the maximum size of a drive's start file.
const maxStartFileBytes = 4 << 10

// MarkForks marks the copies of one group that are affected by a fork within one term, which results
// from a snapshot that included a leader's memory. In such a term, a log position no longer identifies
// an entry. A fork is known if a server has recorded it, or if two logs conflict.
func MarkForks(all []*Replica) {
	forked := map[uint64]bool{}
	for i, r := range all {
		if r.fork.Checksum != 0 {
			forked[r.fork.Entry.Term], forked[r.Tip().Term], r.lostFork = true, true, true
			markLosers(all, r.fork)
		}
		for _, other := range all[:i] {
			if term := r.conflictingTerm(other); history.IsRandomTerm(term) {
				forked[term] = true
			}
		}
	}
	for _, r := range all {
		if forked[r.Tip().Term] {
			r.InForkedTerm, r.LastChangeMs = true, max(r.appliedMs, r.lastChange().UnixMilli())
		}
	}
}

// HasStartToken reports whether the start file of the drive is consistent with the recorded token.
func (d *Drive) HasStartToken(recorded string) bool {
	var file struct {
		Last string   `json:"last"`
		Next []string `json:"next"`
	}
	b, err := vfs.ReadFile(d.fs, filepath.Join(d.Path, "start.json"), maxStartFileBytes)
	return err == nil && json.Unmarshal(b, &file) == nil && (recorded == file.Last || slices.Contains(file.Next, recorded))
}

// mayHaveForkedFrom reports whether r and later can be on different sides of a fork within one term that
// no log shows. A drive that was merely offline still has its recorded token.
func (r *Replica) mayHaveForkedFrom(later *Replica) bool {
	tip := r.Tip()
	endsTerm := slices.ContainsFunc(later.spans, func(h history.History) bool { return slices.Contains(h.Ends, tip) })
	return r.Origin == Live && r.LacksStartToken != later.LacksStartToken && history.IsRandomTerm(tip.Term) && !endsTerm
}

// markLosers marks the copies whose logs show that they are on the losing side of f.
func markLosers(all []*Replica, f history.Fork) {
	checksum := func(r *Replica) uint32 {
		if e := r.findEntry(f.Entry.Index); e != nil && e.term == f.Entry.Term {
			return uint32(e.checksum)
		}
		return 0
	}
	winners := slices.DeleteFunc(slices.Clone(all), func(r *Replica) bool { return checksum(r) != f.Checksum })
	for _, r := range all {
		if sum := checksum(r); sum != f.Checksum && (sum != 0 || slices.ContainsFunc(winners, r.conflictsWith)) {
			r.lostFork = true
		}
	}
}

// IsSuperseded reports whether a server has stopped the replica, or another replica of its side of a
// fork, in favor of another history.
func (r *Replica) IsSuperseded() bool { return r.Origin == Superseded || r.lostFork }

// hasLastCommandOf reports whether the log of r has the last command that other has received.
func (r *Replica) hasLastCommandOf(other *Replica) bool {
	for _, run := range slices.Backward(other.allRuns) {
		for _, e := range slices.Backward(run.entries) {
			if e.checksum != 0 {
				same := r.findEntry(e.index)
				return run.entries[len(run.entries)-1].id() == other.Tip() && same != nil && same.checksum == e.checksum
			}
		}
	}
	return false
}
