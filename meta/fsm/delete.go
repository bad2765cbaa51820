package fsm

import (
	"cmp"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func (a *applier) deleteVersion(c *metapb.DeleteVersion) (*metapb.Result, error) {
	cur, err := loadCurrent(a.s, a.current)
	if err != nil {
		return nil, err
	}
	if cur == nil {
		if err := a.checkOpen(); err != nil {
			return nil, err
		}
	}
	var res *metapb.Result
	if len(c.VersionId) > 0 || c.NullVersion {
		res, err = a.deleteAddressed(cur, c)
	} else {
		res, err = a.deleteCurrent(cur, c)
	}
	if err != nil {
		return nil, err
	}
	_, err = a.workOff()
	return res, err
}

// deleteByVersionID deletes the version that the command specifies. A missing version is not an
// error.
func (a *applier) deleteAddressed(cur *metapb.Current, c *metapb.DeleteVersion) (*metapb.Result, error) {
	if !c.NullVersion && len(c.VersionId) != id.Size {
		return nil, refuse(kind.InvalidArgument, "version ID must be 16 bytes")
	}
	sequence, ok, err := a.addressed(cur, c)
	if err != nil {
		return nil, err
	}
	if !ok {
		return &metapb.Result{}, checkCondition(c.Condition, nil)
	}
	if c.IfNoncurrent && sequence == cur.Sequence {
		return nil, refuse(kind.Conflict, "the version has become the current version")
	}
	target := cur
	if sequence != cur.Sequence {
		m, err := loadManifestRecord(a.s, a.object, sequence)
		if err != nil {
			return nil, err
		}
		target = currentOf(m, false)
	}
	if err := checkCondition(c.Condition, target); err != nil {
		return nil, err
	}
	if err := a.tagged(target, c.IfTags); err != nil {
		return nil, err
	}
	if err := a.removable(target, c.BypassGovernance); err != nil {
		return nil, err
	}
	if err := a.remove(cur, target); err != nil {
		return nil, err
	}
	gone := briefManifest(target)
	return &metapb.Result{Found: true, DeleteMarker: target.DeleteMarker, Manifest: gone}, a.announce(gone, false)
}

func (a *applier) addressed(cur *metapb.Current, c *metapb.DeleteVersion) (uint64, bool, error) {
	if c.NullVersion {
		return findNull(a.s, a.object, cur)
	}
	return findVersion(a.s, a.object, cur, c.VersionId)
}

// deleteCurrent handles a deletion without a version ID. In an unversioned bucket it removes the
// object. Otherwise it adds a delete marker.
func (a *applier) deleteCurrent(cur *metapb.Current, c *metapb.DeleteVersion) (*metapb.Result, error) {
	if res, err := a.stored(cur, c.MarkerId, c.Versioning); err != nil || res != nil {
		return res, err
	}
	if err := checkCondition(c.Condition, cur); err != nil {
		return nil, err
	}
	if err := a.tagged(cur, c.IfTags); err != nil {
		return nil, err
	}
	if c.Versioning == metapb.Versioning_UNVERSIONED {
		if cur == nil {
			return &metapb.Result{}, nil
		}
		if cur.NullVersion && !cur.Older {
			if err := a.removable(cur, c.BypassGovernance); err != nil {
				return nil, err
			}
			if err := a.remove(cur, cur); err != nil {
				return nil, err
			}
			gone := briefManifest(cur)
			return &metapb.Result{Found: true, Manifest: gone}, a.announce(gone, false)
		}
		// The proposing node has not yet seen that versioning was enabled. Treat it as suspended.
	}
	if len(c.MarkerId) != id.Size {
		return nil, refuse(kind.InvalidArgument, "version ID of a delete marker must be 16 bytes")
	}
	if len(c.Replication) > maxNameLen {
		return nil, refuse(kind.InvalidArgument, "the replication status is too long")
	}
	marker := &metapb.Manifest{VersionId: c.MarkerId, DeleteMarker: true, ModifiedMs: cmp.Or(c.ModifiedMs, a.cmd.NowMs), Owner: c.Owner, Replication: c.Replication}
	if err := a.arrange(cur, &write{m: marker}, c.Versioning, c.Order); err != nil {
		return nil, err
	}
	return &metapb.Result{Found: cur != nil && !cur.DeleteMarker, DeleteMarker: true, Manifest: marker}, a.announce(marker, true)
}

// checkTags returns Conflict if the version's tags differ from want. It does nothing if want or
// target is nil.
func (a *applier) tagged(target *metapb.Current, want *string) error {
	if want == nil || target == nil {
		return nil
	}
	m, err := loadManifestRecord(a.s, a.object, target.Sequence)
	if err == nil && m.Tags != *want {
		err = refuse(kind.Conflict, "the version's tags have changed")
	}
	return err
}

// removeVersion removes target. If it is the current version, the next older one becomes current.
func (a *applier) remove(cur, target *metapb.Current) error {
	if target.Sequence != cur.Sequence {
		return a.removeBuried(cur, target)
	}
	var next *metapb.Manifest
	more := false
	if cur.Older {
		var err error
		if next, more, err = a.below(cur.Sequence, 0); err != nil {
			return err
		}
		if next == nil {
			return damaged("noncurrent version is missing", nil)
		}
	}
	if err := a.dropVersion(target, false); err != nil {
		return err
	}
	if next == nil {
		a.shift(cur, nil)
		return a.s.Delete(a.current)
	}
	c := currentOf(next, more)
	a.shift(cur, c)
	if err := a.exhume(next); err != nil {
		return err
	}
	return save(a.s, a.current, c)
}

func (a *applier) removeBuried(cur, target *metapb.Current) error {
	other, _, err := a.below(cur.Sequence, target.Sequence)
	if err != nil {
		return err
	}
	if err := a.dropVersion(target, false); err != nil {
		return err
	}
	if err := a.exhume(briefManifest(target)); err != nil {
		return err
	}
	if other != nil {
		return nil
	}
	cur.Older = false
	return save(a.s, a.current, cur)
}
