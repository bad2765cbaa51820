package fsm

import (
	"bytes"
	"slices"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// checkOrigin validates the manifest of an imported version whose data is still in the source
// store.
func checkOrigin(m *metapb.Manifest) error {
	o := m.Origin
	switch {
	case o == nil:
		return nil
	case len(m.Parts) > 0 || m.Envelope != nil:
		return reject(kind.InvalidArgument, "manifest: a version with an origin must not have parts or an envelope")
	case o.Source == "" || len(o.Source) > maxNameLen || len(o.Version) > maxOriginVersion:
		return reject(kind.InvalidArgument, "manifest: origin must have a source and a version ID of at most %d bytes", maxOriginVersion)
	}
	return nil
}

// fillVersion attaches the imported data to a version. Until then, the version only refers to the
// object in the source store.
func (a *applier) fillVersion(cur *metapb.Current, c *metapb.PutVersion) (*metapb.Result, error) {
	m := c.Manifest
	w := versionWrite{m: &metapb.Manifest{
		VersionId: m.VersionId, Size: m.Size, Etag: m.Etag, Parts: m.Parts, Envelope: m.Envelope, Headers: m.Headers, Metadata: m.Metadata,
		Checksum: m.Checksum, StorageClass: m.StorageClass, Multipart: m.Multipart,
	}}
	if done, err := a.findFilledVersion(cur, m); err != nil || done != nil {
		return done, err
	}
	if err := a.collectNewData(&w); err != nil {
		return nil, err
	}
	rec, err := a.fillManifest(cur, &w)
	if err != nil {
		return nil, err
	}
	rec.Parts, rec.PartRecords = nil, 0
	return &metapb.Result{Manifest: rec}, nil
}

// findFilledVersion detects a retried call of fillVersion. It returns a result if the version
// already has the data of m, and nil otherwise.
func (a *applier) findFilledVersion(cur *metapb.Current, m *metapb.Manifest) (*metapb.Result, error) {
	sequence, ok, err := findVersion(a.s, a.object, cur, m.VersionId)
	if err != nil || !ok {
		return nil, err
	}
	old, err := loadManifest(a.s, a.object, sequence)
	if err != nil || old.Origin != nil || !slices.EqualFunc(manifestDataIDs(old), manifestDataIDs(m), bytes.Equal) {
		return nil, err
	}
	old.Parts, old.PartRecords = nil, 0
	return &metapb.Result{Manifest: old}, nil
}

// fillManifest replaces an imported version's manifest with write.m, which references the imported
// data, and returns the new manifest. It preserves the attributes that clients can change
// independently of the data, such as tags and locks.
func (a *applier) fillManifest(cur *metapb.Current, write *versionWrite) (*metapb.Manifest, error) {
	m := write.m
	sequence, ok, err := findVersion(a.s, a.object, cur, m.VersionId)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, errNoSuchVersion
	}
	old, err := loadManifestRecord(a.s, a.object, sequence)
	if err != nil {
		return nil, err
	}
	switch {
	case old.Origin == nil:
		return nil, reject(kind.Conflict, "the version's data has already been imported")
	case old.Size != m.Size:
		return nil, reject(kind.Conflict, "the version has %d bytes, not %d", old.Size, m.Size)
	}
	m.Sequence, m.NullVersion, m.ModifiedMs, m.Owner, m.Writer = old.Sequence, old.NullVersion, old.ModifiedMs, old.Owner, old.Writer
	m.Tags, m.Retention, m.LegalHold, m.HoldReleased, m.Acl, m.Replication = old.Tags, old.Retention, old.LegalHold, old.HoldReleased, old.Acl, old.Replication
	// Release 0.2.0 would drop these fields, so copy them only if the command requires a protocol
	// level that 0.2.0 does not support.
	if a.cmd.Needs >= uint32(release.Replication) {
		m.ChangedMs, m.Stores, m.ReplicationError = old.ChangedMs, old.Stores, old.ReplicationError
	}
	if err := checkMetadataSize(m); err != nil {
		return nil, err
	}
	values, err := encodeVersion(m, a.maxRecordBytes)
	if err != nil {
		return nil, err
	}
	if err := a.addReferences(write); err != nil {
		return nil, err
	}
	if err := a.writeVersionRecords(sequence, values); err != nil {
		return nil, err
	}
	if sequence == cur.Sequence {
		return m, saveRecord(a.s, a.current, currentFromManifest(m, cur.Older))
	}
	return m, nil
}
