package fsm

import (
	"bytes"
	"cmp"
	"slices"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// completeUpload creates a version from the parts of an upload. For the parts that the command
// lists, the data references move from the part records to the manifest. The data of all other
// parts is released.
func (a *applier) completeUpload(c *metapb.CompleteUpload) (*metapb.Result, error) {
	if err := checkPartList(c); err != nil {
		return nil, err
	}
	if err := a.checkBucketOpen(); err != nil {
		return nil, err
	}
	cur, err := loadCurrent(a.s, a.current)
	if err != nil {
		return nil, err
	}
	u := &metapb.Upload{}
	ok, err := loadRecord(a.s, uploadKey(a.object, c.UploadId), "upload", u)
	if err != nil {
		return nil, err
	}
	if !ok {
		return a.findCompletedUpload(cur, c)
	}
	if res, err := a.checkKeyFence(u.Envelope); res != nil || err != nil {
		return res, err
	}
	stored, _, err := readParts(a.s, c.UploadId, 0, maxParts)
	if err != nil {
		return nil, err
	}
	used, kept, err := selectParts(c, stored)
	if err != nil {
		return nil, err
	}
	m := manifestFromUpload(u, c, used, a.cmd.NowMs)
	if m.Size > maxObjectSize {
		return nil, reject(kind.EntityTooLarge, "Your proposed upload exceeds the maximum allowed object size.")
	}
	if c.ExpectSize != 0 && m.Size != uint64(c.ExpectSize-1) {
		return nil, reject(kind.InvalidRequest, "The provided 'x-amz-mp-object-size' header value %d does not match what was computed: %d", c.ExpectSize-1, m.Size)
	}
	if err := checkCondition(c.Condition, cur); err != nil {
		return nil, err
	}
	m.Parts = storedParts(m.Parts)
	if c.Fill {
		m, err = a.fillManifest(cur, &versionWrite{m: m})
	} else {
		err = a.addVersion(cur, &versionWrite{m: m}, c.Versioning, c.Order)
	}
	if err != nil {
		return nil, err
	}
	if err := a.consumeUpload(c.UploadId, stored, kept); err != nil {
		return nil, err
	}
	m.Parts, m.PartRecords = nil, 0
	if !c.Fill {
		if err := a.emitEvents(m, false); err != nil {
			return nil, err
		}
	}
	_, err = a.processBacklog()
	return &metapb.Result{Manifest: m}, err
}

func checkPartList(c *metapb.CompleteUpload) error {
	switch {
	case len(c.UploadId) != id.Size:
		return errNoSuchUpload
	case len(c.Parts) == 0:
		return reject(kind.InvalidRequest, "You must specify at least one part")
	case len(c.Parts) > maxParts:
		return reject(kind.InvalidArgument, "an upload can have at most %d parts", maxParts)
	case len(c.Etag) > maxNameLen || len(c.Replication) > maxNameLen:
		return reject(kind.InvalidArgument, "the ETag or the replication status is too long")
	}
	last := uint32(0)
	for _, p := range c.Parts {
		if p.GetNumber() <= last {
			return reject(kind.InvalidPartOrder, "The list of parts was not in ascending order. Parts must be ordered by part number.")
		}
		last = p.Number
	}
	return nil
}

// selectParts returns the stored parts that the command lists, and a bitmap of their part numbers.
func selectParts(c *metapb.CompleteUpload, stored []*metapb.Part) (used []*metapb.Part, keptParts []byte, err error) {
	used = make([]*metapb.Part, 0, len(c.Parts))
	rest := stored
	for i, want := range c.Parts {
		for len(rest) > 0 && rest[0].Number < want.Number {
			rest = rest[1:]
		}
		if len(rest) == 0 || rest[0].Number != want.Number || rest[0].Etag != want.Etag || !checksumsMatch(rest[0].Checksum, want.Checksum) {
			return nil, nil, reject(kind.InvalidPart, "One or more of the specified parts could not be found.  The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.")
		}
		p := rest[0]
		if len(want.StreamId) > 0 && !bytes.Equal(want.StreamId, p.StreamId) {
			return nil, nil, reject(kind.Conflict, "part %d was uploaded again", want.Number)
		}
		if i < len(c.Parts)-1 && p.Size < c.MinPartSize {
			return nil, nil, reject(kind.EntityTooSmall, "Your proposed upload is smaller than the minimum allowed size: part %d has %d bytes, the minimum is %d", p.Number, p.Size, c.MinPartSize)
		}
		used = append(used, p)
		keptParts = setBit(keptParts, p.Number)
	}
	return used, keptParts, nil
}

// checksumsMatch reports whether the client's checksum matches the stored checksum. It also returns
// true if either checksum is absent or encrypted.
func checksumsMatch(stored, requested *metapb.Checksum) bool {
	if len(requested.GetValue()) == 0 || len(stored.GetValue()) == 0 {
		return true
	}
	return stored.Algorithm == requested.Algorithm && bytes.Equal(stored.Value, requested.Value)
}

func manifestFromUpload(upload *metapb.Upload, c *metapb.CompleteUpload, parts []*metapb.Part, nowMs int64) *metapb.Manifest {
	m := &metapb.Manifest{
		VersionId: upload.VersionId, Etag: c.Etag, ModifiedMs: cmp.Or(c.ModifiedMs, nowMs), Parts: parts, Envelope: upload.Envelope, Headers: upload.Headers,
		Metadata: upload.Metadata, Checksum: c.Checksum, StorageClass: upload.StorageClass, Tags: upload.Tags, Multipart: true,
		Retention: upload.Retention, LegalHold: upload.LegalHold, HoldReleased: upload.HoldReleased, Owner: upload.Owner, Acl: upload.Acl, Replication: c.Replication, Writer: upload.Writer,
	}
	for _, p := range parts {
		m.Size += p.Size
	}
	return m
}

// consumeUpload deletes a completed upload and releases the data of its parts. It keeps the data of
// the parts marked in the keptParts bitmap, because that data now belongs to a version.
func (a *applier) consumeUpload(uploadID []byte, stored []*metapb.Part, keptParts []byte) error {
	if err := a.s.Delete(uploadKey(a.object, uploadID)); err != nil {
		return err
	}
	if len(stored) > a.batch {
		return a.addToBacklog(&metapb.Release{UploadId: uploadID, Kept: keptParts})
	}
	for _, p := range stored {
		if err := a.s.Delete(partKey(uploadID, p.Number)); err != nil {
			return err
		}
		if len(p.DataId) > 0 && !isBitSet(keptParts, p.Number) {
			if err := a.dropRef(p.DataId); err != nil {
				return err
			}
		}
	}
	return nil
}

// findCompletedUpload handles a CompleteUpload that is retried after the upload has been deleted.
// It returns the version that was created from the upload, provided that the version has the parts
// listed in the command.
func (a *applier) findCompletedUpload(cur *metapb.Current, c *metapb.CompleteUpload) (*metapb.Result, error) {
	version := c.VersionId
	if len(version) == 0 {
		version = c.UploadId
	}
	sequence, ok, err := findVersion(a.s, a.object, cur, version)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, errNoSuchUpload
	}
	m, err := loadManifest(a.s, a.object, sequence)
	if err != nil {
		return nil, err
	}
	same := func(p *metapb.Part, want *metapb.CompletePart) bool {
		return p.Number == want.Number && p.Etag == want.Etag
	}
	if !slices.EqualFunc(m.Parts, c.Parts, same) {
		return nil, errNoSuchUpload
	}
	m.Parts, m.PartRecords = nil, 0
	return &metapb.Result{Manifest: m}, nil
}
