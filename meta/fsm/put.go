package fsm

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

var errManifestTooLarge error = &rejection{kind.EntityTooLarge, "the object's part metadata is too large"}

func (a *applier) putVersion(c *metapb.PutVersion) (*metapb.Result, error) {
	m := c.Manifest
	if err := checkManifest(m); err != nil {
		return nil, err
	}
	cur, err := loadCurrent(a.s, a.current)
	if err != nil {
		return nil, err
	}
	if c.Fill {
		return a.fillVersion(cur, c)
	}
	if cur == nil {
		if err := a.checkBucketOpen(); err != nil {
			return nil, err
		}
	}
	if res, err := a.findRetriedVersion(cur, m.VersionId, c.Versioning); err != nil || res != nil {
		return res, err
	}
	if err := checkCondition(c.Condition, cur); err != nil {
		return nil, err
	}
	if err := a.checkSource(c.IfSource, cur); err != nil {
		return nil, err
	}
	rec := &metapb.Manifest{
		VersionId: m.VersionId, Size: m.Size, Etag: m.Etag, ModifiedMs: m.ModifiedMs, Parts: m.Parts, Envelope: m.Envelope,
		Headers: m.Headers, Metadata: m.Metadata, Checksum: m.Checksum, StorageClass: m.StorageClass, Tags: m.Tags, Multipart: m.Multipart,
		Retention: m.Retention, LegalHold: m.LegalHold, HoldReleased: m.HoldReleased, Owner: m.Owner, Acl: m.Acl, Replication: m.Replication,
		Origin: m.Origin, Writer: m.Writer,
	}
	if rec.ModifiedMs == 0 {
		rec.ModifiedMs = a.cmd.NowMs
	}
	w := versionWrite{m: rec}
	if len(c.ShareFrom) > 0 {
		err = a.shareData(cur, &w, c)
	} else {
		err = a.collectNewData(&w)
	}
	if err != nil {
		return nil, err
	}
	if err := a.addVersion(cur, &w, c.Versioning, c.Order); err != nil {
		return nil, err
	}
	rec.Parts, rec.PartRecords = nil, 0
	if err := a.emitEvents(rec, false); err != nil {
		return nil, err
	}
	if w.inlined && (cur == nil || cur.Inlined) {
		return &metapb.Result{Manifest: rec}, nil // hot path: skip the backlog check
	}
	_, err = a.processBacklog()
	return &metapb.Result{Manifest: rec}, err
}

// versionWrite holds a version that is about to be stored, and the resulting changes to data
// references.
type versionWrite struct {
	m         *metapb.Manifest
	newParts  []*metapb.Part // parts from the command, with placements, that need data records
	sharedIDs [][]byte       // data IDs that gain a reference
	keepData  bool           // m inherits the references of the version it replaces
	inlined   bool           // no part has a data record; set by putCurrent
}

// findRetriedVersion detects a retried command. It returns a result if the version already exists,
// and nil otherwise.
func (a *applier) findRetriedVersion(cur *metapb.Current, versionID []byte, versioning metapb.Versioning) (*metapb.Result, error) {
	if cur != nil && cur.NullVersion && versioning != metapb.Versioning_ENABLED && !bytes.Equal(cur.VersionId, versionID) {
		// If this were a retry, the current null version would have the same version ID. There is
		// no need to search older versions.
		return nil, nil
	}
	sequence, ok, err := findVersion(a.s, a.object, cur, versionID)
	if err != nil || !ok {
		return nil, err
	}
	m, err := loadManifestRecord(a.s, a.object, sequence)
	if err != nil {
		return nil, err
	}
	m.Parts, m.PartRecords = nil, 0
	return &metapb.Result{Manifest: m, DeleteMarker: m.DeleteMarker, Found: m.DeleteMarker}, nil
}

func checkManifest(m *metapb.Manifest) error {
	bad := func(what string) error { return reject(kind.InvalidArgument, "manifest: %s", what) }
	switch {
	case len(m.GetVersionId()) != id.Size:
		return bad("version ID must be 16 bytes")
	case m.DeleteMarker:
		return bad("delete markers can only be created by DeleteVersion")
	case len(m.Parts) > maxParts:
		return bad("too many parts")
	case len(m.Etag) > maxNameLen || len(m.StorageClass) > maxNameLen || len(m.Writer) > maxNameLen:
		return bad("ETag, storage class or writer ID is too long")
	}
	size, last := uint64(0), uint32(0)
	for _, p := range m.Parts {
		if p.GetNumber() <= last {
			return bad("part numbers must be in ascending order")
		}
		if err := checkPart(p); err != nil {
			return err
		}
		size, last = size+p.Size, p.Number
	}
	if len(m.Parts) > 0 && size != m.Size || m.Size > maxObjectSize {
		return bad("size is too large or does not match the sum of the part sizes")
	}
	if err := checkRetention(m.Retention); err != nil {
		return err
	}
	if err := checkOrigin(m); err != nil {
		return err
	}
	return checkMetadataSize(m)
}

// checkMetadataSize rejects a manifest that is too large, not counting its parts.
func checkMetadataSize(m *metapb.Manifest) error {
	size := stringMapSize(m.Headers) + stringMapSize(m.Metadata) + len(m.Tags) + proto.Size(m.Envelope) + proto.Size(m.Checksum) + len(m.Acl) + len(m.Owner) + len(m.Replication)
	if size > maxDetails {
		return reject(kind.MetadataTooLarge, "Your metadata headers exceed the maximum allowed metadata size")
	}
	return nil
}

func stringMapSize(m map[string]string) int {
	n := 0
	for k, v := range m {
		n += len(k) + len(v)
	}
	return n
}

func checkPart(p *metapb.Part) error {
	bad := func(what string) error { return reject(kind.InvalidArgument, "part: %s", what) }
	switch {
	case p.GetNumber() == 0 || p.Number > maxParts:
		return reject(kind.InvalidPartNumber, "part number must be between 1 and %d", maxParts)
	case p.Size > maxPartSize:
		return reject(kind.EntityTooLarge, "Your proposed upload exceeds the maximum allowed size")
	case len(p.Inline) > maxInline || len(p.Etag) > maxNameLen || len(p.WrappedKey)+len(p.StreamId)+len(p.Checksum.GetValue())+len(p.Checksum.GetSealed()) > maxNameLen*4:
		return bad("a field is too long")
	case len(p.DataId) != 0 && (len(p.DataId) != id.Size || len(p.Inline) != 0):
		return bad("data must either be inlined or have a 16-byte ID")
	case p.Size > 0 && len(p.DataId) == 0 && len(p.Inline) == 0:
		return bad("missing data")
	case p.Placement != nil && len(p.DataId) == 0:
		return bad("placement without a data ID")
	}
	return nil
}

// collectNewData validates the data of new parts, adds the parts to write.newParts, and strips
// their placements from the manifest. It does not modify the command's parts.
func (a *applier) collectNewData(write *versionWrite) error {
	ids := manifestDataIDs(write.m)
	if len(ids) == 0 {
		return nil
	}
	if len(ids) > maxNewParts {
		return reject(kind.InvalidArgument, "more than %d new parts in one command", maxNewParts)
	}
	if len(ids) > 1 {
		sorted := slices.SortedFunc(slices.Values(ids), bytes.Compare)
		if len(slices.CompactFunc(sorted, bytes.Equal)) != len(ids) {
			return reject(kind.InvalidArgument, "two parts reference the same data ID")
		}
	}
	for _, p := range write.m.Parts {
		if len(p.DataId) == 0 {
			continue
		}
		if err := a.checkNewData(p); err != nil {
			return err
		}
		write.newParts = append(write.newParts, p)
	}
	write.m.Parts = storedParts(write.m.Parts)
	return nil
}

// storedParts returns parts in their stored form. It omits the placements, because they have their
// own records. It also omits each stream ID that equals the part's data ID. These savings let the
// 10,000 parts of an encrypted object fit within maxManifest.
func storedParts(parts []*metapb.Part) []*metapb.Part {
	out := make([]*metapb.Part, len(parts))
	for i, p := range parts {
		out[i] = storedPart(p)
	}
	return out
}

func storedPart(p *metapb.Part) *metapb.Part {
	stream := p.StreamId
	if bytes.Equal(stream, p.DataId) {
		stream = nil
	}
	if p.Placement == nil && len(stream) == len(p.StreamId) {
		return p
	}
	return &metapb.Part{
		Number: p.Number, Size: p.Size, DataId: p.DataId, Inline: p.Inline, WrappedKey: p.WrappedKey,
		StreamId: stream, Etag: p.Etag, Checksum: p.Checksum, ModifiedMs: p.ModifiedMs,
	}
}

// restoreStreamIDs fills in the stream IDs that storedPart omitted.
func restoreStreamIDs(parts ...*metapb.Part) {
	for _, p := range parts {
		if len(p.StreamId) == 0 && len(p.DataId) > 0 {
			p.StreamId = p.DataId
		}
	}
}

// shareData makes the new manifest reference the data of an existing version of the same key,
// called the source. The command must list either all parts or none. If the new version replaces
// the source, the new version inherits the source's data references, and the maxSharedParts limit
// does not apply.
func (a *applier) shareData(cur *metapb.Current, write *versionWrite, c *metapb.PutVersion) error {
	sequence, ok, err := findVersion(a.s, a.object, cur, c.ShareFrom)
	if err != nil {
		return err
	}
	if !ok {
		return reject(kind.Conflict, "the source version no longer exists")
	}
	source, err := loadManifest(a.s, a.object, sequence)
	if err != nil {
		return err
	}
	if source.DeleteMarker {
		return reject(kind.InvalidArgument, "a delete marker has no data to share")
	}
	if source.Origin != nil {
		return reject(kind.Conflict, "the source version's data has not been imported from %s yet", source.Origin.Source)
	}
	ids := manifestDataIDs(source)
	if len(write.m.Parts) > 0 && !slices.EqualFunc(manifestDataIDs(write.m), ids, bytes.Equal) {
		return reject(kind.Conflict, "the parts do not match the source version")
	}
	// Use the source's parts. The command's list could have extra parts that overflow the
	// transaction.
	write.m.Parts, write.m.Size = storedParts(source.Parts), source.Size
	if source.NullVersion && c.Versioning != metapb.Versioning_ENABLED {
		write.keepData = true
		return nil
	}
	if len(ids) > maxSharedParts {
		return reject(kind.EntityTooLarge, "cannot share the data of a version with more than %d parts", maxSharedParts)
	}
	for _, dataID := range ids { // addRef on missing data would stop the group; see dropRef
		exists, err := hasRecord(a.s, dataKey(dataID), "data record")
		if err != nil {
			return err
		}
		if !exists {
			return reject(kind.Conflict, "the source version's data no longer exists")
		}
	}
	write.sharedIDs = ids
	return nil
}
