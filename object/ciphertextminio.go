package object

import (
	"cmp"
	"context"
	"io"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// MinIOSealed holds the encryption metadata of an uncompressed SSE-C version that MinIO stored
// under the bucket name and key of the Adoption.
type MinIOSealed struct {
	IV, SealedKey []byte
	PartKeys      bool // the key of each part is derived from its number
}

// newMinIOEnvelope binds MinIO's sealed key to the adopted version.
func (e *Engine) newMinIOEnvelope(ctx context.Context, t target, a *Adoption) (*metapb.Envelope, error) {
	if _, err := e.catalog.requireLevel(ctx, release.MinIOCiphertext, kind.NotImplemented, "MinIO's SSE-C objects cannot be stored"); err != nil {
		return nil, err
	}
	b := t.kmsLocation(a.ID).Binding
	bound, err := e.cfg.BindingKey.Rebind(seal.NewMinIOEnvelope(a.MinIO.IV, a.MinIO.SealedKey, t.bucketName), t.bucket, b)
	if err == nil && a.Customer != nil { // the version will be labeled with the name of this key
		var key *seal.ObjectKey
		key, err = e.cfg.BindingKey.Unwrap(bound, a.Customer, b)
		key.Zero()
	}
	if err != nil {
		return nil, err
	}
	return ciphertext.StoredEnvelope(bound), nil
}

// adoptMinIOObject stores an SSE-C version from MinIO that is not multipart.
func (e *Engine) adoptMinIOObject(ctx context.Context, t target, a *Adoption, cond *metapb.Condition) error {
	envelope, err := e.newMinIOEnvelope(ctx, t, a)
	if err != nil {
		return err
	}
	p, err := e.storeMinIOPart(ctx, t, a, &a.Parts[0], envelope)
	if err != nil {
		return err
	}
	if int64(p.Size) != a.Size {
		e.writer.discardShards(ctx, p)
		return sourceSizeMismatchError(int64(p.Size), a.Size)
	}
	m := newManifest(a.ID, a.Attributes, p)
	m.Envelope = envelope
	return e.commitAdoption(ctx, t, a, m, cond)
}

// storeMinIOPart stores a DARE stream without its package headers.
func (e *Engine) storeMinIOPart(ctx context.Context, t target, a *Adoption, source *AdoptedPart, envelope *metapb.Envelope) (*metapb.Part, error) {
	body, length, err := source.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	chunks, err := seal.NewMinIOReader(body, length, a.MinIO.PartKeys)
	if err != nil {
		return nil, err
	}
	if chunks.Size() > MaxPutSize {
		return nil, kind.New(kind.EntityTooLarge, "object: a part must have at most %d bytes, got %d", int64(MaxPutSize), chunks.Size())
	}
	p := &metapb.Part{Number: uint32(cmp.Or(source.Number, 1)), Size: uint64(chunks.Size()), StreamId: make([]byte, id.Size)}
	if _, err := io.ReadFull(e.cfg.Rand, p.StreamId); err != nil {
		return nil, err
	}
	s, err := e.writer.storeFrame(ctx, t, p, chunks)
	if err != nil {
		return nil, err
	}
	p.WrappedKey = chunks.Record()
	p.WrappedKey, err = e.partBinder(t, a.ID, envelope).Bind(ciphertext.Part(p))
	return p, e.writer.keepOrDiscard(ctx, err, s)
}

// isMinIOPart reports whether MinIO encrypted the data of p.
func isMinIOPart(p *metapb.Part) bool { return seal.IsMinIORecord(p.WrappedKey) }

// writeMinIOStream authenticates the key records of part p of m, and writes the DARE stream from
// which the part was converted to w. It reads the shards as streamCiphertext does.
func (e *Engine) writeMinIOStream(ctx context.Context, t target, m *metapb.Manifest, p *metapb.Part, w io.Writer) error {
	binder, err := e.verifyEnvelope(t, m)
	if err != nil {
		return err
	}
	stored := startSourcePipe(func(w io.Writer) error { return e.reader.streamCiphertext(ctx, asUnencrypted(p), w) })
	defer stored.Close()
	return binder.WriteMinIOStream(w, ciphertext.Part(p), stored)
}
