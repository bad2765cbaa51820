package object

import (
	"context"
	"io"
	"maps"

	"google.golang.org/protobuf/proto"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// dataReader reads the data of versions from their shards. It detects corruption, reads around it
// and starts repairs. It queries the metadata only to follow shards that have moved.
type dataReader struct {
	cfg        *Config
	readers    activeReads
	suspects   suspectData
	readRepair readRepair
}

// streamObject writes bytes [off, off+n) of an object to w.
func (dr *dataReader) streamObject(ctx context.Context, version resolvedVersion, off, n int64, w io.Writer) (int64, error) {
	if version.remote != nil {
		out := &countingWriter{w: w}
		err := version.remote.Read(ctx, off, n, out)
		return out.n, err
	}
	if err := checkDataNotLost(version.manifest.Parts, off, n); err != nil {
		return 0, err
	}
	if version.key != nil && version.Size == 0 {
		return 0, verifyEmptyObject(version)
	}
	defer dr.readers.register(version.manifest.Parts)()
	if p := version.newVerifyingWriter(off, n, w); p != nil {
		w = p
		defer func() {
			if p.err != nil {
				dr.onChecksumMismatch(ctx, version)
			}
		}()
	}
	out := &countingWriter{w: w}
	for _, p := range version.manifest.Parts {
		size := int64(p.Size)
		if off >= size {
			off -= size
			continue
		}
		if n == 0 {
			break
		}
		take := min(n, size-off)
		if err := dr.streamPart(ctx, version.key, p, off, take, out, version.corrupt); err != nil {
			return out.n, err
		}
		off, n = 0, n-take
	}
	if n > 0 {
		return out.n, kind.New(kind.Corrupt, "the total size of the parts of %q is less than the object size", version.Key)
	}
	return out.n, nil
}

// verifyEmptyObject authenticates the parts of an encrypted object of size 0. A read needs none of
// their bytes, so a forged record could otherwise present any object as empty.
func verifyEmptyObject(version resolvedVersion) error {
	if parts := version.manifest.Parts; len(parts) == 0 || totalPartSize(parts) != 0 {
		return kind.New(kind.Corrupt, "the parts of %q do not match the object size", version.Key)
	}
	for _, p := range version.manifest.Parts {
		k, stream, err := unwrapDataKey(version.key, p)
		if err == nil { // an empty part is always inline
			err = streamInline(k, stream, p, 0, 0, io.Discard)
		}
		k.Zero()
		if err != nil {
			return err
		}
	}
	return nil
}

// streamPart writes bytes [off, off+n) of a part to w. If it finds corrupt shards, it appends the
// part's data ID to corruptIDs.
func (dr *dataReader) streamPart(ctx context.Context, key *seal.ObjectKey, p *metapb.Part, off, n int64, w io.Writer, corruptIDs *corruptDataIDs) error {
	k, stream, err := unwrapDataKey(key, p)
	if err != nil {
		return err
	}
	defer k.Zero()
	if len(p.DataId) == 0 {
		return streamInline(k, stream, p, off, n, w)
	}
	out := &countingWriter{w: w}
	end := off + n
	verdicts := map[int]fanout.Verdict{} // stripes with corrupt shards, by stripe number
	defer func() {
		if ref, err := shardRefForPart(p); err == nil && len(verdicts) > 0 {
			dr.repairShards(ref, verdicts, corruptIDs)
		}
	}()
	if k != nil && dr.suspects.containsPart(p) {
		for off < end {
			sent, err := dr.readAroundCorruption(ctx, k, stream, p, off, end-off, out, verdicts)
			if off += sent; err != nil || sent == 0 {
				break // fall back to a normal read, which reports a better error
			}
		}
		// Drop the stripes that turned out to be intact.
		maps.DeleteFunc(verdicts, func(_ int, v fanout.Verdict) bool { return len(v.Corrupt) == 0 })
		if off == end {
			if len(verdicts) == 0 && n == int64(p.Size) {
				dr.suspects.remove(id.Data(p.DataId))
			}
			return nil
		}
	}
	for moves := 1; ; {
		before := out.n
		err := dr.streamShards(ctx, k, stream, p, off, end-off, out)
		if err == nil || !kind.Is(err, kind.Corrupt) && !kind.Is(err, kind.Unavailable) {
			return err
		}
		off += out.n - before
		moved, lookupErr := dr.refreshPlacement(ctx, p)
		if lookupErr == nil && moved != nil && moves < maxPlacementLookups {
			if moved.Placement.GetLayout().GetGeneration() != p.Placement.GetLayout().GetGeneration() {
				clear(verdicts) // they describe the stripes of the replaced shards
			}
			p = moved
			moves++
			continue
		}
		if k == nil || !kind.Is(err, kind.Corrupt) {
			return err
		}
		sent, recoverErr := dr.readAroundCorruption(ctx, k, stream, p, off, end-off, out, verdicts)
		if off += sent; recoverErr != nil || sent == 0 {
			return err
		}
		if off == end {
			return nil
		}
	}
}

// maxPlacementLookups limits how many times a read looks up the placement of a part. Shards that
// have been moved stay at their old location for only a minute. Reading a large part can take
// longer than that, so several lookups may be needed.
const maxPlacementLookups = 4

// refreshPlacement returns a copy of p with its current placement, or nil if the shards have not
// moved.
func (dr *dataReader) refreshPlacement(ctx context.Context, p *metapb.Part) (*metapb.Part, error) {
	data, err := id.FromBytes[id.Data](p.DataId)
	if err != nil {
		return nil, err
	}
	a, err := dr.cfg.Metadata.Query(ctx, data.Group(), &metapb.Query{Op: &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: [][]byte{p.DataId}}}})
	if err != nil || len(a.Data) != 1 || a.Data[0].GetPlacement() == nil || proto.Equal(a.Data[0].Placement, p.Placement) {
		return nil, err
	}
	moved := proto.CloneOf(p)
	moved.Placement = a.Data[0].Placement
	return moved, nil
}

// streamShards writes bytes [off, off+n) of an erasure-coded part to w.
func (dr *dataReader) streamShards(ctx context.Context, k *seal.DataKey, stream [16]byte, p *metapb.Part, off, n int64, w io.Writer) error {
	ref, err := shardRefForPart(p)
	if err != nil {
		return err
	}
	if k == nil {
		return dr.cfg.Shards.Get(ctx, ref, off, n, func(b []byte) error {
			_, err := w.Write(b)
			return err
		})
	}
	at, length, _, _ := seal.Locate(off, n, int64(p.Size))
	opener := seal.NewOpener(k, stream, int64(p.Size), off, n, w)
	if err := dr.cfg.Shards.Get(ctx, ref, at, length, opener.Write); err != nil {
		return err
	}
	return opener.Close()
}

func streamInline(k *seal.DataKey, stream [16]byte, p *metapb.Part, off, n int64, w io.Writer) error {
	plain := p.Inline
	if k != nil {
		var err error
		if plain, err = seal.OpenBytes(k, stream, p.Inline); err != nil {
			return kind.Wrap(kind.Corrupt, err, "cannot decrypt inline data of part %d", p.Number)
		}
	}
	if int64(len(plain)) != int64(p.Size) {
		return kind.New(kind.Corrupt, "part %d has %d bytes of inline data, want %d", p.Number, len(plain), p.Size)
	}
	_, err := w.Write(plain[off : off+n])
	return err
}

func shardRefForPart(p *metapb.Part) (fanout.Ref, error) {
	data, err := id.FromBytes[id.Data](p.DataId)
	if err != nil {
		return fanout.Ref{}, kind.Wrap(kind.Corrupt, err, "invalid data ID in part %d", p.Number)
	}
	if p.Placement == nil || p.Placement.Layout == nil {
		return fanout.Ref{}, kind.New(kind.Corrupt, "part %d has no placement record", p.Number)
	}
	return fanout.NewRef(data, p.Placement)
}

// countingWriter counts the bytes written to w.
type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}
