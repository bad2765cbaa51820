package fsm

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// updateVersion changes the tags, locks, ACL or envelope of a version in place.
func (a *applier) updateVersion(c *metapb.UpdateVersion) (*metapb.Result, error) {
	if err := checkUpdate(c); err != nil {
		return nil, err
	}
	cur, err := loadCurrent(a.s, a.current)
	if err != nil {
		return nil, err
	}
	if cur == nil {
		if err := a.checkBucketOpen(); err != nil {
			return nil, err
		}
	}
	sequence, err := selectVersion(a.s, a.object, cur, c.VersionId, c.NullVersion)
	if err != nil {
		return nil, err
	}
	m, err := loadManifestRecord(a.s, a.object, sequence)
	if err != nil {
		return nil, err
	}
	// A delete marker allows no updates except to its replication status.
	if m.DeleteMarker && (c.Replication == nil || m.Replication == "") {
		if len(c.VersionId) == 0 && !c.NullVersion {
			return nil, errNoSuchKey
		}
		return nil, reject(kind.MethodNotAllowed, "The specified method is not allowed against this resource.")
	}
	exactTies := c.Replica && a.cmd.Needs >= uint32(release.ReplicaTies)
	if c.Replica && !isNewerUpdate(c, m, exactTies) {
		m.Parts, m.PartRecords = nil, 0
		return &metapb.Result{Found: true, Manifest: m}, nil
	}
	c = mergeReplicatedLocks(m, c, a.cmd.NowMs)
	if c.Retention != nil {
		if err := checkRetentionChange(m.Retention, c.Retention, a.cmd.NowMs, c.BypassGovernance || c.Replica); err != nil {
			return nil, err
		}
	}
	if c.Envelope == nil {
		applyUpdate(m, c, exactTies)
	} else if changed, err := replaceEnvelope(m, c, sequence == cur.Sequence, a.cmd); err != nil || !changed {
		m.Parts, m.PartRecords = nil, 0
		return &metapb.Result{Found: true, Manifest: m}, err
	}
	if err := checkMetadataSize(m); err != nil {
		return nil, err
	}
	b, err := encodeManifest(m)
	if err != nil {
		return nil, err
	}
	if err := a.s.Set(versionKey(a.object, sequence), b); err != nil {
		return nil, err
	}
	a.manifestBytes += len(b)
	if sequence == cur.Sequence && cur.Locked != hasLock(m) {
		cur.Locked = hasLock(m)
		if err := saveRecord(a.s, a.current, cur); err != nil {
			return nil, err
		}
	}
	m.Parts, m.PartRecords = nil, 0
	return &metapb.Result{Found: true, Manifest: m}, a.emitEvents(m, false)
}

// isNewerUpdate reports whether an update replicated from another cluster is newer than the local
// state. Ties are broken by content, so that both clusters converge. If exactTies is false, the
// retention mode and HoldReleased are not compared, which matches the behavior before
// release.ReplicaTies.
func isNewerUpdate(c *metapb.UpdateVersion, m *metapb.Manifest, exactTies bool) bool {
	order := cmp.Or(
		cmp.Compare(c.ChangedMs, m.ChangedMs),
		cmp.Compare(c.GetTags(), m.Tags),
		cmp.Compare(c.GetRetention().GetUntilMs(), m.GetRetention().GetUntilMs()),
		compareBool(c.GetLegalHold(), m.LegalHold),
	)
	if order == 0 && exactTies {
		order = cmp.Or(cmp.Compare(c.GetRetention().GetMode(), m.GetRetention().GetMode()), compareBool(c.HoldReleased, m.HoldReleased))
	}
	return order > 0
}

// compareBool is like cmp.Compare, with false ordered before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func checkUpdate(c *metapb.UpdateVersion) error {
	if n := len(c.VersionId); n != 0 && (n != id.Size || c.NullVersion) {
		return reject(kind.InvalidArgument, "specify either a 16-byte version ID or the null version")
	}
	if len(c.GetReplication()) > maxNameLen || len(c.Store) > maxNameLen || len(c.ReplicationError) > maxNameLen || max(len(c.Stores), len(c.Deliveries)) > maxReplicationTargets {
		return reject(kind.InvalidArgument, "the replication status is too long")
	}
	if err := checkRewrap(c); err != nil {
		return err
	}
	return checkRetention(c.Retention)
}

func applyUpdate(m *metapb.Manifest, c *metapb.UpdateVersion, exactTies bool) {
	if c.Tags != nil {
		m.Tags = *c.Tags
	}
	if c.Retention != nil {
		m.Retention = proto.CloneOf(c.Retention)
		if m.Retention.Mode == metapb.Retention_NONE {
			m.Retention = nil
		}
	}
	if c.LegalHold != nil {
		m.LegalHold = *c.LegalHold
		// A replicated update carries the complete state.
		m.HoldReleased = c.HoldReleased || m.HoldReleased && c.Locks == metapb.Locks_REPLACE
	}
	if c.Acl != nil {
		m.Acl = c.Acl
	}
	if c.Replication != nil {
		setReplicationStatus(m, c)
	}
	switch {
	case exactTies: // a later time than the sender's could hide the sender's next change
		m.ChangedMs = c.ChangedMs
	case c.ChangedMs > 0: // keep the time strictly increasing, so that other clusters apply updates in order
		m.ChangedMs = max(c.ChangedMs, m.ChangedMs+1)
	}
}

// selectVersion returns the sequence number of the requested version. If nullVersion is true, it
// selects the null version. Otherwise it selects the version with the given ID, or the current
// version if versionID is empty.
func selectVersion(r Reader, objectKey []byte, cur *metapb.Current, versionID []byte, nullVersion bool) (uint64, error) {
	sequence, found, err := uint64(0), false, error(nil)
	switch {
	case nullVersion:
		sequence, found, err = findNullVersion(r, objectKey, cur)
	case len(versionID) > 0:
		sequence, found, err = findVersion(r, objectKey, cur, versionID)
	case cur == nil:
		return 0, errNoSuchKey
	default:
		return cur.Sequence, nil
	}
	if err == nil && !found {
		err = errNoSuchVersion
	}
	return sequence, err
}
