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

// readAroundCorruption reads from a stripe of an encrypted part that has failed authentication or
// is suspected to be corrupt. It writes plaintext bytes [off, off+n) to w, but stops at the end of
// the stripe. Shard checksums cannot detect corruption that occurred before they were computed, so
// it tries combinations of shards until every chunk of the stripe authenticates.
//
// It records the corrupt shards in the verdicts map, keyed by stripe number. It returns the number
// of bytes written, which is 0 if no combination authenticates.
func (dr *dataReader) readAroundCorruption(ctx context.Context, k *seal.DataKey, stream [16]byte, p *metapb.Part,
	off, n int64, w io.Writer, verdicts map[int]fanout.Verdict) (int64, error) {
	ref, err := shardRefForPart(p)
	if err != nil || ref.Layout.BlockLen%seal.SealedChunkSize != 0 {
		return 0, err
	}
	size := int64(p.Size)
	cipherOff, _, _, _ := seal.Locate(off, n, size)
	number := ref.Layout.Stripe(cipherOff)
	first := int64(number) * ref.Layout.StripeLen() // ciphertext offset; stripes start on a chunk boundary
	from := first / seal.SealedChunkSize * seal.ChunkSize
	to := min(size, from+ref.Layout.StripeLen()/seal.SealedChunkSize*seal.ChunkSize)
	s, err := dr.cfg.Shards.ReadStripe(ctx, ref, number)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	for data, verdict := range s.Candidates() {
		if ctx.Err() != nil {
			return 0, kind.Wrap(kind.Canceled, ctx.Err(), "read %s", ref.Data)
		}
		part := data[cipherOff-first:]
		if !isAuthentic(k, stream, size, from, to-from, append([]byte(nil), data...)) {
			continue
		}
		verdicts[number] = verdict
		s.ReleaseBlocks()
		out := &countingWriter{w: w}
		count := min(n, to-off)
		_, length, _, _ := seal.Locate(off, count, size)
		opener := seal.NewOpener(k, stream, size, off, count, out)
		if err := opener.Write(part[:length]); err != nil {
			return out.n, err
		}
		return out.n, opener.Close()
	}
	return 0, kind.New(kind.Corrupt, "cannot decrypt stripe %d of %s: authentication failed for all shard combinations", number, ref.Data)
}

// corruptDataIDs lists the data IDs in which a read found corrupt shards.
type corruptDataIDs []id.Data

// repairShards starts rebuilding the shards that verdicts identifies as corrupt after an
// authentication or checksum failure. If corruptIDs is not nil, the data ID is appended to it.
func (dr *dataReader) repairShards(ref fanout.Ref, verdicts map[int]fanout.Verdict, corruptIDs *corruptDataIDs) {
	if corruptIDs != nil {
		*corruptIDs = append(*corruptIDs, ref.Data)
	}
	corrupt := map[int][]int{}
	for n, v := range verdicts {
		if len(v.Corrupt) > 0 {
			corrupt[n] = v.Corrupt
		}
	}
	if len(corrupt) == 0 {
		dr.cfg.Logger.Warn("cached data is corrupt; evicting its blocks from the read cache", "data", ref.Data)
	} else {
		dr.cfg.Logger.Error("checksum verification found corrupt shards; rebuilding them", "data", ref.Data, "shards", corrupt)
	}
	dr.cfg.Shards.StartReadRepair(ref, verdicts)
}

// isAuthentic reports whether ciphertext is a valid encryption of bytes [off, off+n) of a part. It
// overwrites ciphertext.
func isAuthentic(k *seal.DataKey, stream [16]byte, size, off, n int64, ciphertext []byte) bool {
	opener := seal.NewOpener(k, stream, size, off, n, io.Discard)
	return opener.Write(ciphertext) == nil && opener.Close() == nil
}
