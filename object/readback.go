package object

import (
	"context"
	"io"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// ReadBack reads an imported version, so that the caller can compare it with its source before
// deleting the source. It bypasses the read cache, and fails unless all shards are present and
// consistent and the key records pass every check that needs no SSE-C key.
//
// ReadBack calls part for each part in order, and writes the data to the result. The data is
// plaintext unless the version uses SSE-C. In that case it is the ciphertext, in MinIO's format if
// MinIO encrypted it. ReadBack returns kind.Conflict if the data has not been imported.
func (e *Engine) ReadBack(ctx context.Context, bucket, key string, version id.Version, part func(number int) io.Writer) error {
	t, err := e.resolveTarget(ctx, bucket, key)
	if err != nil {
		return err
	}
	m, err := e.queryVersion(ctx, t, version.String(), &metapb.GetVersion{})
	switch {
	case err != nil:
		return err
	case m.Origin != nil:
		return kind.New(kind.Conflict, "the data of %q has not been imported yet", key)
	case totalPartSize(m.Parts) != int64(m.Size):
		return kind.New(kind.Corrupt, "the total size of the parts of %q differs from the object size", key)
	case isSSEC(m.Envelope):
		if _, err := e.verifyEnvelope(t, m); err != nil {
			return err
		}
	}
	v := resolvedVersion{target: t, manifest: m, Info: infoFromManifest(t, m)}
	if err := e.loadManagedKey(ctx, &v); err != nil {
		return err
	}
	defer v.key.Zero()
	defer e.reader.readers.register(m.Parts)()
	for _, p := range m.Parts {
		if err := e.readBackPart(ctx, &v, p, part(int(p.Number))); err != nil {
			return err
		}
	}
	return nil
}

func (e *Engine) readBackPart(ctx context.Context, v *resolvedVersion, p *metapb.Part, w io.Writer) error {
	if isMinIOPart(p) {
		if err := e.reader.readAllShards(ctx, p, func([]byte) error { return nil }); err != nil {
			return err
		}
		return e.writeMinIOStream(ctx, v.target, v.manifest, p, w)
	}
	k, stream, err := unwrapDataKey(v.key, p)
	if err != nil {
		return err
	}
	defer k.Zero()
	switch {
	case k == nil:
		return e.reader.readAllShards(ctx, p, func(b []byte) error {
			_, err := w.Write(b)
			return err
		})
	case len(p.DataId) == 0:
		return streamInline(k, stream, p, 0, int64(p.Size), w)
	}
	opener := seal.NewOpener(k, stream, int64(p.Size), 0, int64(p.Size), w)
	if err := e.reader.readAllShards(ctx, p, opener.Write); err != nil {
		return err
	}
	return opener.Close()
}

// readAllShards passes the stored bytes of a part to sink. It returns kind.Unavailable if any shard
// is unreadable, and kind.Corrupt if the shards are inconsistent.
func (dr *dataReader) readAllShards(ctx context.Context, p *metapb.Part, sink func([]byte) error) error {
	if len(p.DataId) == 0 {
		return sink(p.Inline)
	}
	ctx, cancel := context.WithCancel(ctx) // cancels the reads on drives that did not respond
	defer cancel()
	ref, err := shardRefForPart(p)
	for n := 0; err == nil && int64(n)*ref.Layout.StripeLen() < ref.Layout.Length; n++ {
		err = dr.readCompleteStripe(ctx, ref, n, sink)
	}
	return err
}

func (dr *dataReader) readCompleteStripe(ctx context.Context, ref fanout.Ref, number int, sink func([]byte) error) error {
	s, err := dr.cfg.Shards.ReadStripe(ctx, ref, number)
	if err != nil {
		return err
	}
	defer s.Close()
	data, verdict, ok := s.Decode()
	switch {
	case !ok || len(verdict.Corrupt) > 0:
		return kind.New(kind.Corrupt, "the shards of %s are inconsistent", ref.Data)
	case len(verdict.Intact) < ref.Layout.Shards():
		return kind.New(kind.Unavailable, "only %d of the %d shards of %s are readable", len(verdict.Intact), ref.Layout.Shards(), ref.Data)
	}
	s.ReleaseBlocks()
	return sink(data)
}
