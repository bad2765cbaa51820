package fsm

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

var errRewrapLocked error = &rejection{kind.AccessDenied,
	"The encryption of this version cannot be updated because it is protected by Object Lock (a retention period or a legal hold)."}

// checkRewrap rejects an update that combines a new envelope with other changes.
func checkRewrap(c *metapb.UpdateVersion) error {
	if c.Envelope == nil {
		return nil
	}
	alone := &metapb.UpdateVersion{VersionId: c.VersionId, NullVersion: c.NullVersion, Envelope: c.Envelope, IfSalt: c.IfSalt, IfCurrent: c.IfCurrent, Replication: c.Replication}
	if len(c.Envelope.Salt) == 0 || !proto.Equal(c, alone) {
		return reject(kind.InvalidArgument, "a new envelope must have a salt, and cannot be combined with other changes")
	}
	return nil
}

// replaceEnvelope stores c.Envelope in m and reports whether m changed. A retried command leaves m
// unchanged.
//
// Each envelope has a unique salt. A matching c.IfSalt therefore proves that the new envelope wraps
// this version's object key, and that it does not overwrite a concurrent rotation. A locked version
// is rejected regardless of the lock mode, because wrapping its object key with an unknown key
// would effectively delete the version. Its key name can still change.
func replaceEnvelope(m *metapb.Manifest, c *metapb.UpdateVersion, isCurrent bool, cmd *metapb.Command) (changed bool, err error) {
	tracked := cmd.Needs >= uint32(release.Deliveries)
	nameOnly := tracked && bytes.Equal(c.Envelope.Salt, c.IfSalt)
	switch old := m.Envelope; {
	case old == nil || (old.Method == 0) != (c.Envelope.Method == 0):
		return false, reject(kind.InvalidRequest, "the new envelope does not match the version's type of encryption")
	case bytes.Equal(old.Salt, c.Envelope.Salt) && !nameOnly:
		return false, nil
	case !bytes.Equal(old.Salt, c.IfSalt):
		return false, reject(kind.Conflict, "the version's envelope has changed")
	case c.IfCurrent && !isCurrent:
		return false, reject(kind.Conflict, "the current version has changed")
	case nameOnly:
		changed = old.KeyName != c.Envelope.KeyName || old.KeyNameClaimed != c.Envelope.KeyNameClaimed
		old.KeyName, old.KeyNameClaimed = c.Envelope.KeyName, c.Envelope.KeyNameClaimed
		return changed, nil
	case checkUnlocked(m, cmd.NowMs, false) != nil:
		return false, errRewrapLocked
	}
	m.Envelope = c.Envelope
	markReplicasOutdated(m, c.Replication, tracked)
	return true, nil
}
