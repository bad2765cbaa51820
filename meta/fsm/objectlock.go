package fsm

import (
	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

var errLocked error = &rejection{kind.AccessDenied, "Access Denied because object protected by object lock."}

// Object lock is enforced in the state machine, so that the check and the change are atomic. An
// unknown retention mode, which a newer release may have written, is treated as compliance mode.

// hasLock reports whether a version has a legal hold or a retention period. An expired retention
// period also counts.
func hasLock(m *metapb.Manifest) bool {
	return m.LegalHold || m.GetRetention().GetMode() != metapb.Retention_NONE
}

// isRetentionActive reports whether r is in effect at nowMs, in Unix milliseconds.
func isRetentionActive(r *metapb.Retention, nowMs int64) bool {
	return r.GetMode() != metapb.Retention_NONE && nowMs < r.UntilMs
}

// checkUnlocked returns errLocked if the version is protected from deletion. If bypassGovernance is
// true, retention in governance mode is ignored.
func checkUnlocked(m *metapb.Manifest, nowMs int64, bypassGovernance bool) error {
	switch {
	case m.LegalHold:
		return errLocked
	case isRetentionActive(m.Retention, nowMs) && (m.Retention.Mode != metapb.Retention_GOVERNANCE || !bypassGovernance):
		return errLocked
	}
	return nil
}

// checkRetentionChange returns errLocked if the update would shorten an active retention or change
// its mode. If bypassGovernance is true, a retention in governance mode may be changed freely.
func checkRetentionChange(old, updated *metapb.Retention, nowMs int64, bypassGovernance bool) error {
	switch {
	case !isRetentionActive(old, nowMs):
		return nil
	case old.Mode == metapb.Retention_GOVERNANCE && bypassGovernance:
		return nil
	case updated.GetMode() != old.Mode || updated.GetUntilMs() < old.UntilMs:
		return errLocked
	}
	return nil
}

// checkRemovable returns errLocked if the version is protected from deletion. It reads the manifest
// only if c.Locked is set.
func (a *applier) checkRemovable(c *metapb.Current, bypassGovernance bool) error {
	if !c.Locked {
		return nil
	}
	m, err := loadManifestRecord(a.s, a.object, c.Sequence)
	if err != nil {
		return err
	}
	return checkUnlocked(m, a.cmd.NowMs, bypassGovernance)
}

// checkNullReplaceable returns errLocked if the key has a null version that is protected from
// deletion. Writing a new null version would delete the protected version.
func (a *applier) checkNullReplaceable(cur *metapb.Current) error {
	if cur == nil {
		return nil
	}
	if cur.NullVersion {
		return a.checkRemovable(cur, false)
	}
	sequence, ok, err := findNullVersion(a.s, a.object, cur)
	if err != nil || !ok {
		return err
	}
	m, err := loadManifestRecord(a.s, a.object, sequence)
	if err != nil {
		return err
	}
	return checkUnlocked(m, a.cmd.NowMs, false)
}

// mergeReplicatedLocks returns a copy of a replicated update, adjusted so that it weakens the
// version's active locks only as far as c.Locks allows. A local update is returned unchanged.
func mergeReplicatedLocks(m *metapb.Manifest, c *metapb.UpdateVersion, nowMs int64) *metapb.UpdateVersion {
	if !c.Replica || c.Locks == metapb.Locks_REPLACE {
		return c
	}
	c = proto.CloneOf(c)
	canLift := c.Locks == metapb.Locks_LIFT
	if c.Retention != nil && isRetentionActive(m.Retention, nowMs) && (m.Retention.Mode != metapb.Retention_GOVERNANCE || !canLift) {
		c.Retention = stricterRetention(m.Retention, c.Retention)
	}
	if c.LegalHold != nil && m.LegalHold && !canLift {
		c.LegalHold, c.HoldReleased = &m.LegalHold, false
	}
	return c
}

// stricterRetention returns a retention with the stricter mode and the later date of a and b. A nil
// value means that there is no retention.
func stricterRetention(a, b *metapb.Retention) *metapb.Retention {
	switch {
	case a.GetMode() == metapb.Retention_NONE:
		return b
	case b.GetMode() == metapb.Retention_NONE:
		return a
	}
	return &metapb.Retention{Mode: max(a.Mode, b.Mode), UntilMs: max(a.UntilMs, b.UntilMs)}
}

func checkRetention(r *metapb.Retention) error {
	if r != nil && (r.Mode < metapb.Retention_NONE || r.Mode > metapb.Retention_COMPLIANCE || r.UntilMs < 0) {
		return reject(kind.InvalidArgument, "retention: a field is out of range")
	}
	return nil
}
