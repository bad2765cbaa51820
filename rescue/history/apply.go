package history

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

const (
	// maxDetailsSize is the maximum size of a manifest excluding its parts, in bytes.
	maxDetailsSize = 32 << 10
	maxObjectSize  = 5 << 40
	// maxSharedParts is the maximum number of parts that a copy can share with its source version.
	// It does not apply if the copy replaces the source.
	maxSharedParts = 2048
	// maxNewerVersions limits how far back in a key's history a replicated version can be inserted.
	// At most this many existing versions may be newer.
	maxNewerVersions = 10_000
)

// command holds the state for applying one command to an object.
type command struct {
	*metapb.Command
	g        *Group
	object   string
	versions []*metapb.Manifest // versions of the key before the command
}

// Apply replays one command from the group's log. A command that the server would have rejected has
// no effect.
func (g *Group) Apply(_ uint64, cmd *metapb.Command) error {
	switch op := cmd.Op.(type) {
	case *metapb.Command_CloseBucket:
		g.closeBucket(cmd.Bucket, op.CloseBucket)
		return g.err
	case *metapb.Command_OpenBucket:
		if c := g.bucketState(cmd.Bucket); c.turn <= op.OpenBucket.Turn {
			c.closed, c.turn = false, 0
		}
		return g.err
	case *metapb.Command_GrantQuota:
		g.grantQuota(cmd.Bucket, op.GrantQuota)
		return g.err
	case *metapb.Command_FenceKeys:
		if !g.bucketState(cmd.Bucket).closed {
			g.fences[string(cmd.Bucket)] = max(g.keyFence(cmd.Bucket), op.FenceKeys.Revision)
		}
		return g.err
	}
	if cmd.Key == "" {
		return nil
	}
	c := &command{Command: cmd, g: g, object: encodeObjectKey(cmd.Bucket, cmd.Key)}
	if c.isFenced(cmd.NewEnvelope()) {
		return g.err
	}
	switch op := cmd.Op.(type) {
	case *metapb.Command_PutVersion:
		c.loadVersions()
		c.putVersion(op.PutVersion)
	case *metapb.Command_DeleteVersion:
		c.loadVersions()
		c.deleteVersion(op.DeleteVersion)
	case *metapb.Command_UpdateVersion:
		c.loadVersions()
		c.updateVersion(op.UpdateVersion)
	case *metapb.Command_CreateUpload:
		c.createUpload(op.CreateUpload)
	case *metapb.Command_PutPart:
		c.putPart(op.PutPart)
	case *metapb.Command_CompleteUpload:
		c.loadVersions()
		c.completeUpload(op.CompleteUpload)
	case *metapb.Command_AbortUpload:
		if u := g.loadUpload(c.object, op.AbortUpload.UploadId); u.Upload != nil {
			u.Upload = nil
		}
	}
	return g.err
}

func (c *command) loadVersions() { c.versions = c.g.loadVersions(c.object) }

func (c *command) saveVersions(versions []*metapb.Manifest) { c.g.objects[c.object] = versions }

// current returns the newest version, or nil if there is none.
func (c *command) current() *metapb.Manifest {
	if len(c.versions) == 0 {
		return nil
	}
	return c.versions[0]
}

// indexOfVersion returns the index of the version with the given ID, or -1.
func (c *command) indexOfVersion(version []byte) int {
	return slices.IndexFunc(c.versions, func(m *metapb.Manifest) bool { return bytes.Equal(m.VersionId, version) })
}

func (c *command) indexOfNullVersion() int {
	return slices.IndexFunc(c.versions, func(m *metapb.Manifest) bool { return m.NullVersion })
}

// alreadyApplied reports whether the command is a duplicate, that is, whether the version it
// creates already exists.
func (c *command) alreadyApplied(version []byte, versioning metapb.Versioning) bool {
	if cur := c.current(); cur != nil && cur.NullVersion && versioning != metapb.Versioning_ENABLED && !bytes.Equal(cur.VersionId, version) {
		return false
	}
	return c.indexOfVersion(version) >= 0
}

func (c *command) putVersion(p *metapb.PutVersion) {
	if p.Manifest == nil || p.Manifest.DeleteMarker {
		return
	}
	m := proto.CloneOf(p.Manifest)
	for _, part := range m.Parts {
		restoreStreamID(part)
	}
	if p.Fill {
		if c.hasOnlyNewData(m.Parts) && c.fillImported(m) {
			c.markDataUsed(m.Parts)
		}
		return
	}
	if len(c.versions) == 0 && c.g.bucketState(c.Bucket).closed || c.alreadyApplied(m.VersionId, p.Versioning) || !conditionHolds(p.Condition, c.current()) {
		return
	}
	if s := p.IfSource; s != nil {
		if i := c.indexOfVersion(s.VersionId); i < 0 || s.Current && i > 0 || !bytes.Equal(c.versions[i].Envelope.GetSalt(), s.Salt) {
			return
		}
	}
	m.ModifiedMs = cmp.Or(m.ModifiedMs, c.NowMs)
	m.ChangedMs, m.Stores, m.ReplicationError = 0, nil, ""
	switch {
	case len(p.ShareFrom) > 0:
		i := c.indexOfVersion(p.ShareFrom)
		if i < 0 || !canShareData(c.versions[i], m, p.Versioning) {
			return
		}
		m.Parts, m.Size = c.versions[i].Parts, c.versions[i].Size
	case !c.hasOnlyNewData(m.Parts):
		return
	}
	if detailsSize(m) <= maxDetailsSize && c.insertVersion(m, p.Versioning, p.Order) {
		c.markDataUsed(m.Parts)
	}
}

// hasOnlyNewData reports whether all data IDs of the given parts are unused. If a data ID is
// already in use, the command is a duplicate of an earlier command whose version has since been
// replaced.
func (c *command) hasOnlyNewData(parts []*metapb.Part) bool {
	for _, p := range parts {
		if len(p.DataId) == 0 {
			continue
		}
		if c.g.data[string(p.DataId)] || c.g.hasRecord(recordKey(tableData, p.DataId)) || c.g.hasRecord(recordKey(tableGarbage, p.DataId)) {
			return false
		}
	}
	return true
}

// markDataUsed marks the data IDs of the given parts as used.
func (c *command) markDataUsed(parts []*metapb.Part) {
	for _, p := range parts {
		if len(p.DataId) > 0 {
			c.g.data[string(p.DataId)] = true
		}
	}
}

func (g *Group) hasRecord(key []byte) bool {
	b, err := g.records.Get(key)
	g.setErr(err)
	return b != nil
}

// canShareData reports whether the new version m can share the data of source.
func canShareData(source, m *metapb.Manifest, versioning metapb.Versioning) bool {
	data, stays := dataIDs(source), !source.NullVersion || versioning == metapb.Versioning_ENABLED
	return !source.DeleteMarker && source.Origin == nil && (len(data) <= maxSharedParts || !stays) && (len(m.Parts) == 0 || slices.Equal(dataIDs(m), data))
}

// dataIDs returns the data IDs of a version's parts.
func dataIDs(m *metapb.Manifest) (ids []string) {
	for _, p := range m.Parts {
		if len(p.DataId) > 0 {
			ids = append(ids, string(p.DataId))
		}
	}
	return ids
}

func detailsSize(m *metapb.Manifest) int {
	size := len(m.Tags) + proto.Size(m.Envelope) + proto.Size(m.Checksum) + len(m.Acl) + len(m.Owner) + len(m.Replication)
	for _, pairs := range []map[string]string{m.Headers, m.Metadata} {
		for k, v := range pairs {
			size += len(k) + len(v)
		}
	}
	return size
}

// fillImported attaches local data to an imported version that previously had only metadata. It
// reports whether it succeeded.
func (c *command) fillImported(m *metapb.Manifest) bool {
	i := c.indexOfVersion(m.VersionId)
	if i < 0 || c.versions[i].Origin == nil || c.versions[i].Size != m.Size {
		return false
	}
	old := c.versions[i]
	m.Sequence, m.NullVersion, m.ModifiedMs, m.Owner, m.Origin = old.Sequence, old.NullVersion, old.ModifiedMs, old.Owner, nil
	m.Tags, m.Retention, m.LegalHold, m.HoldReleased, m.Acl, m.Replication = old.Tags, old.Retention, old.LegalHold, old.HoldReleased, old.Acl, old.Replication
	if c.Needs >= uint32(release.Replication) {
		m.ChangedMs, m.Stores, m.ReplicationError = old.ChangedMs, old.Stores, old.ReplicationError
	}
	if detailsSize(m) > maxDetailsSize {
		return false
	}
	versions := slices.Clone(c.versions)
	versions[i] = m
	c.saveVersions(versions)
	return true
}

// insertVersion inserts m at the position determined by the ordering rule, and reports whether it
// succeeded.
func (c *command) insertVersion(m *metapb.Manifest, versioning metapb.Versioning, order metapb.Order) bool {
	at, cur := 0, c.current()
	if order == metapb.Order_AFTER && cur != nil {
		m.ModifiedMs = max(m.ModifiedMs, cur.ModifiedMs+1)
	}
	if order == metapb.Order_TIME {
		for at < len(c.versions) && isNewerVersion(c.versions[at], m) {
			at++
		}
	}
	m.NullVersion = at == 0 && versioning != metapb.Versioning_ENABLED
	old := c.indexOfNullVersion()
	if m.NullVersion && old >= 0 && isLocked(c.versions[old], c.NowMs, false) || at > maxNewerVersions || !c.g.fitsQuota(c.Bucket, m.Size) {
		return false
	}
	versions := slices.Insert(slices.Clone(c.versions), at, m)
	c.g.updateUsage(c.Bucket, m, 1)
	if m.NullVersion && old >= 0 {
		c.g.updateUsage(c.Bucket, c.versions[old], -1)
		versions = slices.Delete(versions, old+1, old+2)
	}
	c.saveVersions(versions)
	return true
}

// isNewerVersion reports whether a is newer than b, comparing modification time and then version
// ID.
func isNewerVersion(a, b *metapb.Manifest) bool {
	return cmp.Or(cmp.Compare(a.ModifiedMs, b.ModifiedMs), bytes.Compare(a.VersionId, b.VersionId)) > 0
}

// conditionHolds reports whether m satisfies the condition c, where m is the version that a command
// would replace or remove. A delete marker is treated as a missing object.
func conditionHolds(c *metapb.Condition, m *metapb.Manifest) bool {
	switch {
	case c == nil:
		return true
	case len(c.IfVersion) > 0 && (m == nil || !bytes.Equal(c.IfVersion, m.VersionId)):
		return false
	case m == nil || m.DeleteMarker:
		return c.IfMatch == ""
	}
	return (c.IfMatch == "" || c.IfMatch == "*" || c.IfMatch == m.Etag) &&
		c.IfNoneMatch != "*" && (c.IfNoneMatch == "" || c.IfNoneMatch != m.Etag) &&
		(c.IfModifiedMs == 0 || c.IfModifiedMs/1000 == m.ModifiedMs/1000) &&
		(c.IfSize == 0 || uint64(c.IfSize-1) == m.Size)
}

// isRetentionActive reports whether the retention is in effect at the given time.
func isRetentionActive(r *metapb.Retention, nowMs int64) bool {
	return r.GetMode() != metapb.Retention_NONE && nowMs < r.UntilMs
}

// isLocked reports whether Object Lock prevents the removal of m. Setting bypassGovernance
// overrides only governance-mode retention.
func isLocked(m *metapb.Manifest, nowMs int64, bypassGovernance bool) bool {
	return m.LegalHold || isRetentionActive(m.Retention, nowMs) && (m.Retention.Mode != metapb.Retention_GOVERNANCE || !bypassGovernance)
}

func (c *command) deleteVersion(d *metapb.DeleteVersion) {
	if len(d.VersionId) == 0 && !d.NullVersion {
		c.removeCurrent(d)
		return
	}
	i := c.indexOfNullVersion()
	if !d.NullVersion {
		i = c.indexOfVersion(d.VersionId)
	}
	if i < 0 || i == 0 && d.IfNoncurrent || !conditionHolds(d.Condition, c.versions[i]) {
		return
	}
	c.removeAt(i, d)
}

// removeAt removes the version at index i, unless the tag condition fails or the version is locked.
func (c *command) removeAt(i int, d *metapb.DeleteVersion) {
	m := c.versions[i]
	if d.IfTags != nil && *d.IfTags != m.Tags || isLocked(m, c.NowMs, d.BypassGovernance) {
		return
	}
	c.g.updateUsage(c.Bucket, m, -1)
	c.saveVersions(slices.Delete(slices.Clone(c.versions), i, i+1))
}

// removeCurrent deletes the object if the bucket is unversioned. Otherwise it adds a delete marker.
func (c *command) removeCurrent(d *metapb.DeleteVersion) {
	cur := c.current()
	if cur == nil && c.g.bucketState(c.Bucket).closed || c.alreadyApplied(d.MarkerId, d.Versioning) || !conditionHolds(d.Condition, cur) ||
		cur != nil && d.IfTags != nil && *d.IfTags != cur.Tags {
		return
	}
	if d.Versioning == metapb.Versioning_UNVERSIONED {
		if cur == nil {
			return
		}
		if cur.NullVersion && len(c.versions) == 1 {
			c.removeAt(0, d)
			return
		}
	}
	c.insertVersion(&metapb.Manifest{
		VersionId: d.MarkerId, DeleteMarker: true, ModifiedMs: cmp.Or(d.ModifiedMs, c.NowMs), Owner: d.Owner, Replication: d.Replication,
	}, d.Versioning, d.Order)
}
