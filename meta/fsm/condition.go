package fsm

import (
	"bytes"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// checkCondition evaluates a write's conditions against cur, the version that the write would
// replace or delete. cur is nil if there is no such version. A delete marker is treated as a
// missing object. See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-writes.html.
func checkCondition(c *metapb.Condition, cur *metapb.Current) error {
	if c == nil {
		return nil
	}
	if len(c.IfVersion) > 0 && (cur == nil || !bytes.Equal(c.IfVersion, cur.VersionId)) {
		return reject(kind.Conflict, "the current version has changed")
	}
	if cur != nil && cur.DeleteMarker {
		cur = nil
	}
	failed := false
	if cur == nil {
		if c.IfMatch != "" {
			return reject(kind.NoSuchKeyCondition, "The specified key does not exist.")
		}
		// Size and time conditions pass for a missing object, so that deleting it succeeds.
		return nil
	}
	failed = failed || c.IfMatch != "" && c.IfMatch != "*" && c.IfMatch != cur.Etag
	failed = failed || c.IfNoneMatch == "*" || c.IfNoneMatch != "" && c.IfNoneMatch == cur.Etag
	failed = failed || c.IfModifiedMs != 0 && c.IfModifiedMs/1000 != cur.ModifiedMs/1000
	failed = failed || c.IfSize != 0 && uint64(c.IfSize-1) != cur.Size
	if failed {
		return reject(kind.PreconditionFailed, "At least one of the pre-conditions you specified did not hold")
	}
	return nil
}

// checkSource returns Conflict if the source of a copy of an object onto itself has changed since
// it was read. The copy would otherwise undo a key rotation. cur is the key's current version.
func (a *applier) checkSource(c *metapb.SourceCondition, cur *metapb.Current) error {
	if c == nil {
		return nil
	}
	sequence, ok, err := findVersion(a.s, a.object, cur, c.VersionId)
	if err != nil {
		return err
	}
	if !ok || c.Current && sequence != cur.Sequence {
		return reject(kind.Conflict, "the source version has been replaced or deleted")
	}
	source, err := loadManifestRecord(a.s, a.object, sequence)
	if err == nil && !bytes.Equal(source.Envelope.GetSalt(), c.Salt) {
		err = reject(kind.Conflict, "the source version's envelope has changed")
	}
	return err
}
