package history

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// loadUpload returns a multipart upload and its parts. If the upload does not exist, the Upload
// field of the result is nil.
func (g *Group) loadUpload(object string, uploadID []byte) *upload {
	if u := g.uploads[string(uploadID)]; u != nil {
		return u
	}
	u := &upload{bucket: object[:id.Size], parts: map[uint32]*metapb.Part{}}
	g.uploads[string(uploadID)] = u
	rec := &metapb.Upload{}
	if g.bucketState([]byte(object[:id.Size])).uploadsAborted || !g.loadRecord(recordKey(tableUpload, []byte(object), uploadID), rec) {
		return u
	}
	u.Upload = rec
	g.setErr(g.records.Walk(recordKey(tablePart, uploadID), func(key, value []byte) error {
		p := &metapb.Part{}
		if err := proto.Unmarshal(value, p); err != nil {
			return err
		}
		restoreStreamID(p)
		u.parts[binary.BigEndian.Uint32(key[len(key)-4:])] = p
		return nil
	}))
	return u
}

func (c *command) createUpload(op *metapb.CreateUpload) {
	if op.Upload == nil || c.g.bucketState(c.Bucket).closed || proto.Size(op.Upload) > maxDetailsSize {
		return
	}
	if u := c.g.loadUpload(c.object, op.Upload.UploadId); u.Upload == nil || !op.Keep {
		u.Upload = op.Upload
	}
}

func (c *command) putPart(p *metapb.PutPart) {
	u := c.g.loadUpload(c.object, p.UploadId)
	if p.Part == nil || u.Upload == nil || c.g.bucketState(c.Bucket).closed {
		return
	}
	part := proto.CloneOf(p.Part)
	restoreStreamID(part)
	if parts := []*metapb.Part{part}; c.hasOnlyNewData(parts) {
		u.parts[part.Number] = part
		c.markDataUsed(parts)
	}
}

// completeUpload creates a version from the parts of a multipart upload.
func (c *command) completeUpload(op *metapb.CompleteUpload) {
	u := c.g.loadUpload(c.object, op.UploadId)
	if u.Upload == nil || c.g.bucketState(c.Bucket).closed || len(op.Parts) == 0 || c.isFenced(u.Envelope) {
		return
	}
	m := &metapb.Manifest{
		VersionId: u.VersionId, Etag: op.Etag, ModifiedMs: cmp.Or(op.ModifiedMs, c.NowMs), Envelope: u.Envelope, Headers: u.Headers,
		Metadata: u.Metadata, Checksum: op.Checksum, StorageClass: u.StorageClass, Tags: u.Tags, Multipart: true, Retention: u.Retention,
		LegalHold: u.LegalHold, HoldReleased: u.HoldReleased, Owner: u.Owner, Acl: u.Acl, Replication: op.Replication,
	}
	for i, want := range op.Parts {
		part := u.parts[want.Number]
		if part == nil || !partMatches(part, want) || i < len(op.Parts)-1 && part.Size < op.MinPartSize {
			return
		}
		m.Parts, m.Size = append(m.Parts, part), m.Size+part.Size
	}
	if m.Size > maxObjectSize || op.ExpectSize != 0 && m.Size != uint64(op.ExpectSize-1) || !conditionHolds(op.Condition, c.current()) {
		return
	}
	done := false
	if op.Fill {
		done = c.fillImported(m)
	} else {
		done = c.insertVersion(m, op.Versioning, op.Order)
	}
	if done {
		u.Upload = nil
	}
}

// partMatches reports whether p is the part that a CompleteUpload command refers to.
func partMatches(p *metapb.Part, want *metapb.CompletePart) bool {
	stored, requested := p.Checksum, want.Checksum
	return p.Etag == want.Etag && (len(want.StreamId) == 0 || bytes.Equal(want.StreamId, p.StreamId)) &&
		(len(requested.GetValue()) == 0 || len(stored.GetValue()) == 0 || stored.Algorithm == requested.Algorithm && bytes.Equal(stored.Value, requested.Value))
}
