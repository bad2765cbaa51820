package object

import (
	"context"
	"io"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// SealedVersion is an SSE-C version that has been opened without its key, for transfer to another
// cluster.
type SealedVersion struct {
	Info
	Descriptor *ciphertext.Descriptor
	Records    []*metapb.Part

	engine *Engine
	target target
}

// OpenSealed returns an SSE-C version without requiring its key. It returns kind.InvalidRequest if
// the version does not use SSE-C, or if its data is still in an import source.
func (e *Engine) OpenSealed(ctx context.Context, bucket, key, version string) (*SealedVersion, error) {
	t, err := e.resolveTarget(ctx, bucket, key)
	if err != nil {
		return nil, err
	}
	m, err := e.queryVersion(ctx, t, version, &metapb.GetVersion{PlaceTo: 1})
	switch {
	case err != nil:
		return nil, err
	case m.Origin != nil:
		return nil, kind.New(kind.InvalidRequest, "The data of this version has not been imported yet. Read it once with its key.")
	case !isSSEC(m.Envelope):
		return nil, kind.New(kind.InvalidRequest, "The version does not use SSE-C.")
	}
	v := &SealedVersion{Info: infoFromManifest(t, m), Records: m.Parts, engine: e, target: t}
	binding := t.kmsLocation(v.Identity).Binding
	if err := e.cfg.BindingKey.Verify(ciphertext.Envelope(m.Envelope), binding); err != nil {
		return nil, kind.New(kind.Corrupt, "the envelope of %q belongs to another object", key)
	}
	v.Descriptor, err = ciphertext.Describe(m, binding)
	return v, err
}

// WriteFrames writes count parts to w, starting after the first skipped parts. See package
// ciphertext for the format.
func (v *SealedVersion) WriteFrames(ctx context.Context, w io.Writer, skipped, count int) error {
	// Look up the shards only now, because they may have moved while earlier parts were sent.
	e, from := v.engine, uint64(totalPartSize(v.Records[:skipped]))
	q := &metapb.GetVersion{PlaceFrom: from, PlaceTo: from + uint64(totalPartSize(v.Records[skipped:skipped+count]))}
	m, err := e.queryVersion(ctx, v.target, v.Identity.String(), q)
	if err != nil {
		return err
	}
	if len(m.Parts) != len(v.Records) {
		return kind.New(kind.Unavailable, "%q was replaced during the transfer", v.Key)
	}
	parts := m.Parts[skipped : skipped+count]
	if err := checkDataNotLost(parts, 0, totalPartSize(parts)); err != nil {
		return err
	}
	defer e.readers.register(parts)()
	for i, p := range parts {
		if p.Size == 0 { // a ranged query may omit the details of an empty part
			p = v.Records[skipped+i]
		}
		// Read the ciphertext as if it were the data of an unencrypted part.
		raw, length := proto.CloneOf(p), seal.SealedLen(int64(p.Size))
		raw.Size = uint64(length)
		if err := ciphertext.WriteFrame(w, p, func(w io.Writer) error { return e.streamPart(ctx, nil, raw, 0, length, w, nil) }); err != nil {
			return err
		}
	}
	return nil
}
