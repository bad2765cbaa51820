package history

import (
	"bytes"
	"cmp"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// updateVersion changes the tags, object lock settings, ACL or envelope of a version.
func (c *command) updateVersion(u *metapb.UpdateVersion) {
	i := 0
	switch {
	case u.NullVersion:
		i = c.indexOfNullVersion()
	case len(u.VersionId) > 0:
		i = c.indexOfVersion(u.VersionId)
	}
	if i < 0 || i >= len(c.versions) || c.versions[i].DeleteMarker {
		return
	}
	old := c.versions[i]
	exactTies := u.Replica && c.Needs >= uint32(release.ReplicaTies)
	if u.Replica && !isNewerUpdate(u, old, exactTies) || u.Envelope != nil && (u.IfCurrent && i > 0 || !canReplaceEnvelope(old, u, c.Command)) {
		return
	}
	u = mergeReplicaLocks(old, u, c.NowMs)
	if u.Retention != nil && weakensRetention(old.Retention, u.Retention, c.NowMs, u.BypassGovernance || u.Replica) {
		return
	}
	m := proto.CloneOf(old)
	applyUpdate(m, u)
	if exactTies {
		m.ChangedMs = u.ChangedMs
	}
	if detailsSize(m) > maxDetailsSize {
		return
	}
	versions := append([]*metapb.Manifest(nil), c.versions...)
	versions[i] = m
	c.saveVersions(versions)
}

// canReplaceEnvelope reports whether the key rotation in u can be applied to m.
func canReplaceEnvelope(m *metapb.Manifest, u *metapb.UpdateVersion, cmd *metapb.Command) bool {
	old := m.Envelope
	alone := &metapb.UpdateVersion{VersionId: u.VersionId, NullVersion: u.NullVersion, Envelope: u.Envelope, IfSalt: u.IfSalt, IfCurrent: u.IfCurrent, Replication: u.Replication}
	switch {
	case old == nil, len(u.Envelope.Salt) == 0, !proto.Equal(u, alone), (old.Method == 0) != (u.Envelope.Method == 0):
		return false
	case cmd.Needs >= uint32(release.Deliveries) && bytes.Equal(u.Envelope.Salt, u.IfSalt): // only the key name changes
		return bytes.Equal(old.Salt, u.IfSalt)
	case m.LegalHold, isRetentionActive(m.Retention, cmd.NowMs):
		return false
	}
	return bytes.Equal(old.Salt, u.IfSalt) && !bytes.Equal(old.Salt, u.Envelope.Salt)
}

func applyUpdate(m *metapb.Manifest, u *metapb.UpdateVersion) {
	switch env := u.Envelope; {
	case env == nil:
	case bytes.Equal(env.Salt, m.Envelope.Salt):
		m.Envelope.KeyName, m.Envelope.KeyNameClaimed = env.KeyName, env.KeyNameClaimed
	default:
		m.Envelope = env
	}
	if u.Tags != nil {
		m.Tags = *u.Tags
	}
	if u.Retention != nil {
		m.Retention = u.Retention
		if u.Retention.Mode == metapb.Retention_NONE {
			m.Retention = nil
		}
	}
	if u.LegalHold != nil {
		m.LegalHold = *u.LegalHold
		m.HoldReleased = u.HoldReleased || m.HoldReleased && u.Locks == metapb.Locks_REPLACE
	}
	if u.Acl != nil {
		m.Acl = u.Acl
	}
	if u.ChangedMs > 0 {
		m.ChangedMs = max(u.ChangedMs, m.ChangedMs+1)
	}
}

// weakensRetention reports whether old is still in effect and would be weakened if it were replaced
// with updated.
func weakensRetention(old, updated *metapb.Retention, nowMs int64, bypassGovernance bool) bool {
	if !isRetentionActive(old, nowMs) || old.Mode == metapb.Retention_GOVERNANCE && bypassGovernance {
		return false
	}
	return updated.GetMode() != old.Mode || updated.GetUntilMs() < old.UntilMs
}

// isNewerUpdate reports whether the replicated update u is newer than the local state m.
func isNewerUpdate(u *metapb.UpdateVersion, m *metapb.Manifest, exactTies bool) bool {
	rank := func(on bool) int {
		if on {
			return 1
		}
		return 0
	}
	order := cmp.Or(cmp.Compare(u.ChangedMs, m.ChangedMs), cmp.Compare(u.GetTags(), m.Tags),
		cmp.Compare(u.GetRetention().GetUntilMs(), m.GetRetention().GetUntilMs()), cmp.Compare(rank(u.GetLegalHold()), rank(m.LegalHold)))
	if order == 0 && exactTies {
		order = cmp.Or(cmp.Compare(u.GetRetention().GetMode(), m.GetRetention().GetMode()), cmp.Compare(rank(u.HoldReleased), rank(m.HoldReleased)))
	}
	return order > 0
}

// mergeReplicaLocks adjusts a replicated update so that it does not weaken the locks of m more than
// u.Locks allows.
func mergeReplicaLocks(m *metapb.Manifest, u *metapb.UpdateVersion, nowMs int64) *metapb.UpdateVersion {
	if !u.Replica || u.Locks == metapb.Locks_REPLACE {
		return u
	}
	u = proto.CloneOf(u)
	lifts := u.Locks == metapb.Locks_LIFT
	if u.Retention != nil && isRetentionActive(m.Retention, nowMs) && (m.Retention.Mode != metapb.Retention_GOVERNANCE || !lifts) {
		u.Retention = &metapb.Retention{Mode: max(m.Retention.Mode, u.Retention.Mode), UntilMs: max(m.Retention.UntilMs, retainUntil(u.Retention))}
	}
	if u.LegalHold != nil && m.LegalHold && !lifts {
		u.LegalHold, u.HoldReleased = &m.LegalHold, false
	}
	return u
}

// retainUntil returns the time at which r expires, or 0 if r has no mode.
func retainUntil(r *metapb.Retention) int64 {
	if r.GetMode() == metapb.Retention_NONE {
		return 0
	}
	return r.UntilMs
}
