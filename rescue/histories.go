package rescue

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"holdfast/proto/metapb"
)

// historiesDirName is the name of the directory, next to the version list, that has a subdirectory
// for each other history.
const historiesDirName = "histories"

// otherHistory holds the groups of a history other than the current one.
type otherHistory struct {
	metadata
	summary  History
	diverged bool // see otherBranch
}

// addBranch records a branch of a group, and returns the history to which it belongs.
func (m *metadata) addBranch(number uint32, b *otherBranch) *otherHistory {
	i := slices.IndexFunc(m.others, func(h *otherHistory) bool { return h.summary.Name == b.name })
	if i < 0 {
		i, m.others = len(m.others), append(m.others, &otherHistory{metadata: metadata{current: m}, summary: History{Name: b.name}})
	}
	h := m.others[i]
	h.summary.Groups, h.diverged = append(h.summary.Groups, number), h.diverged || b.diverged
	h.summary.Drives = slices.Compact(slices.Sorted(slices.Values(append(h.summary.Drives, b.drives...))))
	return h
}

// withoutShared removes the versions that the group has as well from the versions of one key. A
// version remains if it has another envelope or only one side has imported its data, because the
// group's copy may then be unreadable.
func (g *group) withoutShared(versions []*version) []*version {
	var own []*metapb.Manifest
	for _, state := range g.states {
		more, _ := state.Versions(versions[0].bucketID, versions[0].key) // an unreadable version is not shared
		own = mergeVersions(own, more)
	}
	byID := map[string]*metapb.Manifest{}
	for _, m := range own {
		byID[string(m.VersionId)] = m
	}
	return slices.DeleteFunc(versions, func(v *version) bool {
		m := byID[string(v.manifest.VersionId)]
		return m != nil && bytes.Equal(m.Envelope.GetSalt(), v.manifest.Envelope.GetSalt()) && (m.Origin == nil || v.manifest.Origin != nil)
	})
}

// entrySource calls visit for each version of a history.
type entrySource func(visit func(e *Entry)) error

// entries returns the versions of m, including the deleted ones.
func (m *metadata) entries(ctx context.Context) entrySource {
	return func(visit func(*Entry)) error {
		return m.forEachKey(true, func(versions []*version, deleted bool) error {
			for _, v := range versions {
				e := v.toEntry()
				if deleted {
					e.State = Deleted
				}
				if visit(&e); v.originalBucket != "" { // an earlier run may have used the original name
					e.Bucket, e.State = v.originalBucket, Deleted
					visit(&e)
				}
			}
			return ctx.Err()
		})
	}
}

// rescueAll recovers the current history, and then each other history that differs from it.
func (r *run) rescueAll(ctx context.Context) error {
	if err := r.countVersions(ctx); err != nil {
		return err
	}
	runs, all := map[*otherHistory]*run{}, []entrySource{r.metadata.entries(ctx)}
	for _, h := range r.metadata.others {
		other := &run{cfg: r.cfg, metadata: &h.metadata, keys: r.keys, reader: r.reader}
		// An error recurs when the history is saved, and must not prevent saving the current history.
		if other.countVersions(ctx) != nil || other.meter.p.Total.Versions > 0 || h.diverged {
			runs[h], all = other, append(all, h.entries(ctx))
		}
	}
	err := r.saveVersions(ctx, all)
	for _, h := range r.metadata.others {
		if other := runs[h]; other != nil && err == nil {
			err = r.saveHistory(h.summary, other, func() error { return other.saveVersions(ctx, all) })
		}
	}
	return err
}

// historyTarget is a Target that can store other histories separately.
type historyTarget interface {
	// openHistory points cfg to the target of the named history, and describes its location.
	openHistory(name string, cfg *Config) (location string, closeTarget func() error, err error)
}

// saveHistory gives the run of another history its target, calls save, and reports the result.
func (r *run) saveHistory(h History, other *run, save func() error) (err error) {
	closeTarget := func() error { return nil }
	if target, ok := r.cfg.Target.(historyTarget); ok {
		h.Location, closeTarget, err = target.openHistory(h.Name, &other.cfg)
	} else if r.cfg.Target != nil {
		err = errors.New("the target cannot store several histories")
	}
	if other.report = (&Report{Cluster: r.report.Cluster}); err == nil {
		err = errors.Join(save(), closeTarget())
	}
	sortProblems(other.report.Problems)
	h.States, h.Problems = other.report.States, other.report.Problems
	if r.report.Histories = append(r.report.Histories, h); err != nil {
		return fmt.Errorf("%s: %w", h.Name, err)
	}
	return nil
}

// openList opens the version list for the history own, which is one of all.
func (r *run) openList(own entrySource, all []entrySource) (err error) {
	open := func() {
		r.list, err = openList(r.cfg.List, listIdentity{r.report.Cluster, r.cfg.Store}, r.cfg.Target, r.cfg.Has)
	}
	if open(); err == nil && len(all) > 1 && r.list.resumed {
		if err = errors.Join(r.withdrawForeign(own, all), r.list.close()); err == nil {
			open() // rebuilds the indexes
		}
	}
	return err
}

// withdrawForeign retracts the versions that an earlier run saved here, but that are not part of the
// history own. It must run first, because these versions can be newer than those that replace them.
// Keys that no history has are left alone, because their drives may be missing from this run.
func (r *run) withdrawForeign(own entrySource, all []entrySource) error {
	l := r.list
	keys, versions := newDiskMap[bool](l.space), newDiskMap[bool](l.space)
	err := own(func(e *Entry) {
		if e.State != Deleted {
			versions.set(versionHash(e), true)
		}
	})
	for _, entries := range all {
		err = cmp.Or(err, entries(func(e *Entry) { keys.set(keyHash(e), true) }))
	}
	rewriteErr := l.rewrite(func(e *Entry) bool {
		known, isOwn, inTarget := keys.get(keyHash(e)), versions.get(versionHash(e)), l.isInTarget(e)
		if err = cmp.Or(err, l.space.err()); err != nil || !known || !r.includesBucket(e.Bucket) {
			return true
		}
		if isOwn || !inTarget { // a null version that was replaced must be saved again
			return inTarget
		}
		var rejected *RejectedError
		if err = r.cfg.Target.Withdraw(e); errors.As(err, &rejected) {
			e.State, e.Reason, err = Refused, "an earlier run sent this version, but it was deleted or belongs to another history: check this key in the target store", nil
			r.report.add(e)
		}
		return err != nil
	})
	return cmp.Or(err, rewriteErr)
}

// maxBucketNameLen is the maximum length of an S3 bucket name.
const maxBucketNameLen = 63

// suffixedBucketName appends a suffix to a bucket name. If necessary, a hash replaces the end of the
// name.
func suffixedBucketName(name, suffix string) string {
	if limit := max(8, maxBucketNameLen-len(suffix)); len(name) > limit {
		name = fmt.Sprintf("%s%08x", name[:limit-8], uint32(xxh3.HashString(name)))
	}
	return name + suffix
}
