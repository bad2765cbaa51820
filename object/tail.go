package object

import (
	"bytes"
	"context"
	"encoding/hex"
	"io"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// PutWithTail is like Put, but for a body whose exact length is not known in advance, such as a
// browser form upload. r.Size is a lower bound on the length. PutWithTail stores that many bytes
// and then calls readTail to get the short remainder. The object is stored in up to two parts but
// appears to readers as a single-part object.
func (e *Engine) PutWithTail(ctx context.Context, r PutRequest, readTail func() ([]byte, error)) (PutResult, error) {
	version, err := id.Random[id.Version](e.cfg.Rand)
	if err != nil {
		return PutResult{}, err
	}
	t, objectKey, envelope, err := e.beginPut(ctx, &r, version)
	if err != nil {
		return PutResult{}, err
	}
	defer objectKey.Zero()
	objectDigests := e.writer.newDigests(hasMD5ETag(envelope) || r.ContentMD5 != nil, false, r.Checksum)
	defer objectDigests.release()
	pieces, err := e.writer.storeBodyAndTail(ctx, bodySpec{group: t.group, body: r.Body, size: r.Size, objectKey: objectKey}, objectDigests, readTail)
	var m *metapb.Manifest
	var sum []byte
	if err == nil {
		m, sum, err = e.buildJoinedManifest(version, pieces, &r, objectDigests, objectKey, hasMD5ETag(envelope))
	}
	if err == nil {
		t, err = e.refreshTarget(ctx, t, r.Events)
	}
	if err := e.writer.keepOrDiscard(ctx, err, pieces...); err != nil {
		return PutResult{}, err
	}
	m.Envelope = envelope
	return e.commitVersion(ctx, t, m, &metapb.PutVersion{Condition: r.Condition.toProto(), Versioning: t.versioning}, sum)
}

// buildJoinedManifest combines the given parts into one object and returns its manifest and
// checksum. It also verifies the digests sent by the client.
func (e *Engine) buildJoinedManifest(version id.Version, pieces []storedPart, r *PutRequest, objectDigests *digests, key *seal.ObjectKey, etagIsMD5 bool) (*metapb.Manifest, []byte, error) {
	m := newManifest(version, r.Attributes, pieces[0].part)
	for _, s := range pieces[1:] {
		m.Parts, m.Size = append(m.Parts, s.part), m.Size+s.part.Size
	}
	md5sum, sum, err := objectDigests.verify(r.ContentMD5, r.Checksum)
	if err != nil {
		return nil, nil, err
	}
	if etagIsMD5 {
		m.Etag = hex.EncodeToString(md5sum)
	}
	m.Checksum, err = e.setObjectChecksum(&metapb.Checksum{Algorithm: r.Checksum.Algorithm, Type: metapb.Checksum_FULL_OBJECT}, sum, key)
	return m, sum, err
}

// storeBodyAndTail stores the body and its tail as separate parts, and feeds both to objectDigests.
// On error it returns the parts stored so far, which the caller must discard.
func (dw *dataWriter) storeBodyAndTail(ctx context.Context, spec bodySpec, objectDigests *digests, readTail func() ([]byte, error)) ([]storedPart, error) {
	spec.number, spec.body = 1, io.TeeReader(spec.body, digestWriter{objectDigests})
	first, err := dw.storeBody(ctx, spec)
	if err != nil {
		return nil, err
	}
	pieces := []storedPart{first}
	rest, err := readTail()
	if err != nil || len(rest) == 0 {
		return pieces, err
	}
	if spec.size+int64(len(rest)) > MaxPutSize {
		return pieces, kind.New(kind.EntityTooLarge, "Your proposed upload exceeds the maximum allowed size")
	}
	objectDigests.write(rest)
	spec.number, spec.body, spec.size = 2, bytes.NewReader(rest), int64(len(rest))
	second, err := dw.storeBody(ctx, spec)
	if err != nil {
		return pieces, err
	}
	return append(pieces, second), nil
}

type digestWriter struct{ *digests }

func (d digestWriter) Write(b []byte) (int, error) {
	d.write(b)
	return len(b), nil
}
