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

// readAroundCorruption writes plaintext bytes [off, off+n) of an encrypted part to w, stopping at
// the end of the stripe. It is used when a stripe fails authentication or is suspect. A shard that
// was corrupted before it was checksummed still looks valid, so combinations of shards are tried
// until every chunk of the stripe authenticates.
//
// The resulting verdict is stored in verdicts under the stripe number. The function returns the
// number of bytes written, which is 0 if no combination is authentic.
func (e *Engine) around(ctx context.Context, k *seal.DataKey, stream [16]byte, p *metapb.Part, off, n int64, w io.Writer, bad map[int]fanout.Verdict) (int64, error) {
	ref, err := refOf(p)
	if err != nil || ref.Layout.BlockLen%seal.SealedChunk != 0 {
		return 0, err
	}
	size := int64(p.Size)
	at, _, _, _ := seal.Locate(off, n, size)
	number := ref.Layout.Stripe(at)
	first := int64(number) * ref.Layout.StripeLen() // ciphertext offset; stripes start on a chunk boundary
	from := first / seal.SealedChunk * seal.ChunkSize
	to := min(size, from+ref.Layout.StripeLen()/seal.SealedChunk*seal.ChunkSize)
	s, err := e.cfg.Shards.ReadStripe(ctx, ref, number)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	for data, verdict := range s.Versions() {
		if ctx.Err() != nil {
			return 0, kind.Wrap(kind.Canceled, ctx.Err(), "read %s", ref.Data)
		}
		part := data[at-first:]
		if !authentic(k, stream, size, from, to-from, append([]byte(nil), data...)) {
			continue
		}
		bad[number] = verdict
		s.Lend()
		out := &counter{w: w}
		take := min(n, to-off)
		_, length, _, _ := seal.Locate(off, take, size)
		opener := seal.NewOpener(k, stream, size, off, take, out)
		if err := opener.Write(part[:length]); err != nil {
			return out.n, err
		}
		return out.n, opener.Close()
	}
	return 0, kind.New(kind.Damaged, "stripe %d of %s fails authentication with every combination of shards", number, ref.Data)
}

// corruptDataIDs lists the data IDs in which a read found corrupt shards.
type wrongData []id.Data

// repairShards starts rebuilding the shards that an authentication or checksum failure revealed to
// be corrupt. It appends the data ID to repairing unless that is nil.
func (e *Engine) mend(ref fanout.Ref, stripes map[int]fanout.Verdict, noted *wrongData) {
	if noted != nil {
		*noted = append(*noted, ref.Data)
	}
	wrong := map[int][]int{}
	for n, v := range stripes {
		if len(v.Wrong) > 0 {
			wrong[n] = v.Wrong
		}
	}
	if len(wrong) == 0 {
		e.cfg.Logger.Warn("read returned corrupt data from intact shards; evicting blocks from the read cache", "data", ref.Data)
	} else {
		e.cfg.Logger.Error("object checksum revealed corrupt shards; rebuilding them", "data", ref.Data, "shards", wrong)
	}
	e.cfg.Shards.Mend(ref, stripes)
}

// isAuthentic reports whether ciphertext authenticates as the plaintext range [off, off+n). It
// overwrites ciphertext.
func authentic(k *seal.DataKey, stream [16]byte, size, off, n int64, ciphertext []byte) bool {
	opener := seal.NewOpener(k, stream, size, off, n, io.Discard)
	return opener.Write(ciphertext) == nil && opener.Close() == nil
}
