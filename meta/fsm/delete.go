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
		if err := a.checkBucketOpen(); err != nil {
			return nil, err
		}
	}
	var res *metapb.Result
	if len(c.VersionId) > 0 || c.NullVersion {
		res, err = a.deleteByVersionID(cur, c)
	} else {
		res, err = a.deleteCurrent(cur, c)
	}
	if err != nil {
		return nil, err
	}
	_, err = a.processBacklog()
	return res, err
}

// deleteByVersionID deletes the version that the command specifies. A missing version is not an
// error.
func (a *applier) deleteByVersionID(cur *metapb.Current, c *metapb.DeleteVersion) (*metapb.Result, error) {
	if !c.NullVersion && len(c.VersionId) != id.Size {
		return nil, reject(kind.InvalidArgument, "version ID must be 16 bytes")
	}
	sequence, ok, err := a.findVersionToDelete(cur, c)
	if err != nil {
		return nil, err
	}
	if !ok {
		return &metapb.Result{}, checkCondition(c.Condition, nil)
	}
	if c.IfNoncurrent && sequence == cur.Sequence {
		return nil, reject(kind.Conflict, "the version has become the current version")
	}
	target := cur
	if sequence != cur.Sequence {
		m, err := loadManifestRecord(a.s, a.object, sequence)
		if err != nil {
			return nil, err
		}
		target = currentFromManifest(m, false)
	}
	if err := checkCondition(c.Condition, target); err != nil {
		return nil, err
	}
	if err := a.checkTags(target, c.IfTags); err != nil {
		return nil, err
	}
	if err := a.checkRemovable(target, c.BypassGovernance); err != nil {
		return nil, err
	}
	if err := a.removeVersion(cur, target); err != nil {
		return nil, err
	}
	gone := manifestFromCurrent(target)
	return &metapb.Result{Found: true, DeleteMarker: target.DeleteMarker, Manifest: gone}, a.emitEvents(gone, false)
}

func (a *applier) findVersionToDelete(cur *metapb.Current, c *metapb.DeleteVersion) (uint64, bool, error) {
	if c.NullVersion {
		return findNullVersion(a.s, a.object, cur)
	}
	return findVersion(a.s, a.object, cur, c.VersionId)
}

// deleteCurrent handles a deletion without a version ID. In an unversioned bucket it removes the
// object. Otherwise it adds a delete marker.
func (a *applier) deleteCurrent(cur *metapb.Current, c *metapb.DeleteVersion) (*metapb.Result, error) {
	if res, err := a.findRetriedVersion(cur, c.MarkerId, c.Versioning); err != nil || res != nil {
		return res, err
	}
	if err := checkCondition(c.Condition, cur); err != nil {
		return nil, err
	}
	if err := a.checkTags(cur, c.IfTags); err != nil {
		return nil, err
	}
	if c.Versioning == metapb.Versioning_UNVERSIONED {
		if cur == nil {
			return &metapb.Result{}, nil
		}
		if cur.NullVersion && !cur.Older {
			if err := a.checkRemovable(cur, c.BypassGovernance); err != nil {
				return nil, err
			}
			if err := a.removeVersion(cur, cur); err != nil {
				return nil, err
			}
			gone := manifestFromCurrent(cur)
			return &metapb.Result{Found: true, Manifest: gone}, a.emitEvents(gone, false)
		}
		// The node that proposed the command did not yet know that versioning was enabled. Treat
		// versioning as suspended.
	}
	if len(c.MarkerId) != id.Size {
		return nil, reject(kind.InvalidArgument, "version ID of a delete marker must be 16 bytes")
	}
	if len(c.Replication) > maxNameLen {
		return nil, reject(kind.InvalidArgument, "the replication status is too long")
	}
	marker := &metapb.Manifest{VersionId: c.MarkerId, DeleteMarker: true, ModifiedMs: cmp.Or(c.ModifiedMs, a.cmd.NowMs), Owner: c.Owner, Replication: c.Replication}
	if err := a.addVersion(cur, &versionWrite{m: marker}, c.Versioning, c.Order); err != nil {
		return nil, err
	}
	return &metapb.Result{Found: cur != nil && !cur.DeleteMarker, DeleteMarker: true, Manifest: marker}, a.emitEvents(marker, true)
}

// checkTags returns a Conflict rejection if the version's tags differ from the expected tags. It
// does nothing if either argument is nil.
func (a *applier) checkTags(target *metapb.Current, want *string) error {
	if want == nil || target == nil {
		return nil
	}
	m, err := loadManifestRecord(a.s, a.object, target.Sequence)
	if err == nil && m.Tags != *want {
		err = reject(kind.Conflict, "the version's tags have changed")
	}
	return err
}

// removeVersion removes the target version. If the target is the current version, the next older
// version becomes current.
func (a *applier) removeVersion(cur, target *metapb.Current) error {
	if target.Sequence != cur.Sequence {
		return a.removeNoncurrent(cur, target)
	}
	var next *metapb.Manifest
	more := false
	if cur.Older {
		var err error
		if next, more, err = a.nextOlderVersion(cur.Sequence, 0); err != nil {
			return err
		}
		if next == nil {
			return corruptionError("noncurrent version is missing", nil)
		}
	}
	if err := a.dropVersion(target, false); err != nil {
		return err
	}
	if next == nil {
		a.updateObjectCount(cur, nil)
		return a.s.Delete(a.current)
	}
	c := currentFromManifest(next, more)
	a.updateObjectCount(cur, c)
	if err := a.unindexNoncurrent(next); err != nil {
		return err
	}
	return saveRecord(a.s, a.current, c)
}

func (a *applier) removeNoncurrent(cur, target *metapb.Current) error {
	other, _, err := a.nextOlderVersion(cur.Sequence, target.Sequence)
	if err != nil {
		return err
	}
	if err := a.dropVersion(target, false); err != nil {
		return err
	}
	if err := a.unindexNoncurrent(manifestFromCurrent(target)); err != nil {
		return err
	}
	if other != nil {
		return nil
	}
	cur.Older = false
	return saveRecord(a.s, a.current, cur)
}
