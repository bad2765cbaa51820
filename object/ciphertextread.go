package object

import (
	"bytes"
	"cmp"
	"context"
	"io"

	"google.golang.org/protobuf/proto"

	"holdfast/erasure/fanout"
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
	if err == nil {
		m, err = e.convertOnDemand(ctx, t, m, nil, &metapb.GetVersion{PlaceTo: 1})
	}
	switch {
	case err != nil:
		return nil, err
	case m.Origin != nil:
		return nil, kind.New(kind.InvalidRequest, "the version has not been imported yet; read the version with its SSE-C key to import it")
	case !isSSEC(m.Envelope):
		return nil, kind.New(kind.InvalidRequest, "the version does not use SSE-C")
	}
	v := &SealedVersion{Info: infoFromManifest(t, m), Records: m.Parts, engine: e, target: t}
	binder, err := e.verifyEnvelope(t, m)
	if err == nil {
		err = ciphertext.VerifyParts(binder, m.Parts)
	}
	if err != nil {
		return nil, err
	}
	v.Descriptor, err = ciphertext.Describe(m, t.kmsLocation(v.Identity).Binding)
	return v, err
}

// WriteFrames writes the frames of count parts to w, starting with the part at index skipped. See
// package ciphertext for the format.
func (v *SealedVersion) WriteFrames(ctx context.Context, w io.Writer, skipped, count int) error {
	// Look up the placements again, because shards may have moved while earlier parts were sent.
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
	defer e.reader.readers.register(parts)()
	for i, p := range parts {
		verified := v.Records[skipped+i]
		if p.Size == 0 { // a ranged query may omit the details of an empty part
			p = verified
		}
		if !bytes.Equal(p.StreamId, verified.StreamId) {
			return kind.New(kind.Unavailable, "part %d of %q was replaced during the transfer", p.Number, v.Key)
		}
		if err := ciphertext.WriteFrame(w, verified, func(w io.Writer) error { return e.reader.streamCiphertext(ctx, asUnencrypted(p), w) }); err != nil {
			return err
		}
	}
	return nil
}

// asUnencrypted returns a copy of the encrypted part p whose data is the ciphertext.
func asUnencrypted(p *metapb.Part) *metapb.Part {
	raw := proto.CloneOf(p)
	raw.Size = uint64(seal.SealedLen(int64(p.Size)))
	return raw
}

// streamCiphertext writes the stored bytes of a part to w. Neither this cluster nor the receiver
// can authenticate the ciphertext, so streamCiphertext bypasses the cache and checks all reachable
// shards against each other. It starts rebuilding any corrupt shards that it finds.
func (dr *dataReader) streamCiphertext(ctx context.Context, p *metapb.Part, w io.Writer) error {
	if len(p.DataId) == 0 {
		return dr.streamPart(ctx, nil, p, 0, int64(p.Size), w, nil)
	}
	out := &countingWriter{w: w}
	for lookups := 1; ; lookups++ {
		err := dr.streamComparedStripes(ctx, p, out)
		if !kind.Is(err, kind.Corrupt) && !kind.Is(err, kind.Unavailable) || lookups == maxPlacementLookups {
			return err
		}
		if p, _ = dr.refreshPlacement(ctx, p); p == nil {
			return err
		}
	}
}

// streamComparedStripes writes the ciphertext of a part to out, starting at offset out.n.
func (dr *dataReader) streamComparedStripes(ctx context.Context, p *metapb.Part, out *countingWriter) error {
	ref, err := shardRefForPart(p)
	if err != nil {
		return err
	}
	verdicts := map[int]fanout.Verdict{} // stripes with corrupt shards, by stripe number
	for err == nil && out.n < ref.Layout.Length {
		err = dr.streamComparedStripe(ctx, ref, dr.suspects.containsPart(p), out, verdicts)
	}
	if len(verdicts) > 0 {
		dr.cfg.Logger.Error("parity check found corrupt shards; rebuilding them", "data", ref.Data)
		dr.cfg.Shards.StartReadRepair(ref, verdicts)
	}
	return err
}

// streamComparedStripe writes the rest of the stripe that contains offset out.n. It returns
// kind.Corrupt if the shards are inconsistent and parity cannot identify the corrupt ones, or if
// the data is suspect and a shard is unreadable.
func (dr *dataReader) streamComparedStripe(ctx context.Context, ref fanout.Ref, suspect bool, out *countingWriter, verdicts map[int]fanout.Verdict) error {
	ctx, cancel := context.WithCancel(ctx) // cancels the reads on drives that did not respond
	defer cancel()
	number := ref.Layout.Stripe(out.n)
	s, err := dr.cfg.Shards.ReadStripe(ctx, ref, number)
	if err != nil {
		// Unlike ReadStripe, Get distinguishes lost shards from offline drives.
		return cmp.Or(dr.cfg.Shards.Get(ctx, ref, out.n, 1, func([]byte) error { return nil }), err)
	}
	defer s.Close()
	data, verdict, ok := s.Decode()
	if !ok || suspect && len(verdict.Intact)+len(verdict.Corrupt) < ref.Layout.Shards() {
		dr.suspects.add(ref.Data)
		return kind.New(kind.Corrupt, "the shards of %s are inconsistent; read the object with its SSE-C key to repair them", ref.Data)
	}
	if len(verdict.Corrupt) > 0 {
		verdicts[number] = verdict
	}
	s.ReleaseBlocks()
	_, err = out.Write(data[out.n-int64(number)*ref.Layout.StripeLen():])
	return err
}
