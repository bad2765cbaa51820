package object

import (
	"context"
	"crypto/md5"
	"hash"
	"io"
	"slices"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

const (
	// maxSearchDecodeBytes limits the bytes decoded in one search for corrupt shards. Each
	// combination of shards costs the size of the part. The limit is enough for 5 GiB with 4+2 or
	// 128 MiB with 12+4, and takes minutes of CPU time.
	maxSearchDecodeBytes = 256 << 30
	// maxCandidates limits the memory of a search to tens of MiB. The number of combinations
	// multiplies with each part covered by the same MD5.
	maxCandidates = 100_000
)

// findCorruptShards uses the MD5 of unencrypted parts to identify their corrupt shards, and starts
// rebuilding them. For inconsistent stripes it first tries a majority vote among the shards. If
// there is no majority or the MD5 does not match, it tries every combination of shards, using the
// same one for all inconsistent stripes of a part. The md5Matched argument reports whether a normal
// read of the parts matched the MD5.
func (e *Engine) findCorruptShards(ctx context.Context, span md5Span, md5Matched bool, sink io.Writer, repairing *corruptDataIDs) error {
	var search shardSearch
	for _, useMajority := range []bool{true, false} {
		search = shardSearch{useMajority: useMajority, candidates: []*candidate{{sum: md5.New()}}}
		for _, p := range span.parts {
			if err := e.searchPart(ctx, &search, p, sink); md5Matched && kind.Is(err, kind.Corrupt) {
				return nil // the search hit its limit; treat it as inconclusive, as below
			} else if err != nil {
				return err
			}
		}
		if i := slices.IndexFunc(search.candidates, func(v *candidate) bool { return span.matches(v.sum) }); i >= 0 {
			corrupt := search.candidates[i].corrupt
			for _, ref := range search.refs {
				// If intact shards produced a bad read, the corruption is in a cache.
				if stripes := corrupt.verdictsFor(ref.Data); len(stripes) > 0 || corrupt == nil && !md5Matched {
					e.repairShards(ref, stripes, repairing)
				}
			}
			return nil
		}
		if !search.majorityUsed {
			break
		}
	}
	if md5Matched { // the data is still readable, and the scrub reports it as unresolved
		return nil
	}
	if len(search.refs) == 0 {
		return kind.New(kind.Corrupt, "part %d does not match its stored MD5", span.parts[0].Number)
	}
	return kind.New(kind.Corrupt, "no combination of the shards of %s matches the MD5 of part %d", search.refs[0].Data, span.parts[0].Number)
}

// shardSearch evaluates all combinations of shards in a single pass over the parts.
type shardSearch struct {
	useMajority  bool         // resolve inconsistent stripes by majority vote
	majorityUsed bool         // at least one stripe was resolved by a vote
	refs         []fanout.Ref // erasure-coded parts searched so far
	candidates   []*candidate
	decoded      int64 // bytes decoded so far
}

// searchPart extends the search by one part. Each candidate starts again with all shard
// combinations, because different shards may be corrupt in each part.
func (e *Engine) searchPart(ctx context.Context, search *shardSearch, p *metapb.Part, sink io.Writer) error {
	if len(p.DataId) == 0 {
		for _, v := range search.candidates {
			v.sum.Write(p.Inline)
		}
		return nil
	}
	ref, err := shardRefForPart(p)
	if err != nil {
		return err
	}
	search.refs = append(search.refs, ref)
	sets := slices.Collect(fanout.ShardSubsets(ref.Layout.Scheme))
	for _, v := range search.candidates {
		v.sets = sets
	}
	for n := range ref.Layout.Stripes() {
		s, err := e.cfg.Shards.ReadStripe(ctx, ref, n)
		if err != nil {
			return err
		}
		data, err := search.searchStripe(ctx, ref, n, s)
		if err != nil {
			return err
		}
		if _, err := sink.Write(data); err != nil {
			return err
		}
	}
	return nil
}

// searchStripe extends all candidates by stripe n and closes s. It returns the stripe data as
// decoded by one of the candidates.
func (search *shardSearch) searchStripe(ctx context.Context, ref fanout.Ref, n int, s *fanout.RawStripe) ([]byte, error) {
	defer s.Close()
	at := stripeID{ref.Data, n}
	data, verdict, unambiguous := s.DecodeUnambiguous(search.useMajority)
	search.majorityUsed = search.majorityUsed || unambiguous && len(verdict.Corrupt) > 0
	var next []*candidate
	for _, v := range search.candidates {
		branches := []*candidate{v}
		if unambiguous {
			v.appendStripe(at, data, verdict)
		} else {
			branches, data = v.split(at, s)
			search.decoded += int64(len(v.sets)) * ref.Layout.StripeLen()
		}
		switch next = append(next, branches...); {
		case ctx.Err() != nil:
			return nil, kind.Wrap(kind.Canceled, ctx.Err(), "compare %s", ref.Data)
		case search.decoded > maxSearchDecodeBytes || len(next) > maxCandidates:
			return nil, kind.New(kind.Corrupt, "cannot identify the corrupt shards of %s: too many combinations", ref.Data)
		}
	}
	search.candidates = next
	return data, nil
}

// candidate is a group of shard combinations that have all decoded to the same data so far.
type candidate struct {
	sets    [][]int // shard combinations for the current part
	sum     hash.Hash
	corrupt *corruptStripe
}

// stripeID identifies a stripe within a multi-part search.
type stripeID struct {
	data id.Data
	n    int
}

// corruptStripe is a node in a linked list of the stripes that a candidate considers corrupt.
// Candidates share the nodes from before they diverged.
type corruptStripe struct {
	stripe  stripeID
	verdict fanout.Verdict
	prev    *corruptStripe
}

// verdictsFor returns the verdicts for the given data ID, keyed by stripe number.
func (w *corruptStripe) verdictsFor(data id.Data) map[int]fanout.Verdict {
	all := map[int]fanout.Verdict{}
	for ; w != nil; w = w.prev {
		if w.stripe.data == data {
			all[w.stripe.n] = w.verdict
		}
	}
	return all
}

func (v *candidate) appendStripe(stripe stripeID, data []byte, verdict fanout.Verdict) {
	v.sum.Write(data)
	if len(verdict.Corrupt) > 0 {
		v.corrupt = &corruptStripe{stripe, verdict, v.corrupt}
	}
}

// split divides v into one candidate for each distinct decoding of the stripe. It also returns the
// data decoded last.
func (v *candidate) split(stripe stripeID, s *fanout.RawStripe) (all []*candidate, last []byte) {
	var corruptSets [][]int // parallel to all; combinations that find the same shards corrupt decode to the same data
	for _, set := range v.sets {
		data, verdict, err := s.DecodeFrom(set)
		if err != nil {
			continue
		}
		last = data
		at := slices.IndexFunc(corruptSets, func(wrong []int) bool { return slices.Equal(wrong, verdict.Corrupt) })
		if at < 0 {
			sum, err := v.sum.(hash.Cloner).Clone()
			if err != nil {
				continue
			}
			next := &candidate{sum: sum, corrupt: v.corrupt}
			next.appendStripe(stripe, data, verdict)
			at, all, corruptSets = len(all), append(all, next), append(corruptSets, verdict.Corrupt)
		}
		all[at].sets = append(all[at].sets, set)
	}
	return all, last
}
