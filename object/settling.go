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
	maxDecoded = 256 << 30
	// maxCandidates limits the memory of a search to tens of MiB. The number of combinations
	// multiplies with each part covered by the same MD5.
	maxVariants = 100_000
)

// findCorruptShards uses the MD5 of unencrypted parts to identify their corrupt shards, and starts
// rebuilding them. For inconsistent stripes it first tries a majority vote among the shards. If
// there is no majority or the MD5 does not match, it tries every combination of shards, using the
// same one for all inconsistent stripes of a part. The md5Matched argument reports whether a normal
// read of the parts matched the MD5.
func (e *Engine) settlePlain(ctx context.Context, span md5Span, right bool, sink io.Writer, noted *wrongData) error {
	var search shardSearch
	for _, votes := range []bool{true, false} {
		search = shardSearch{votes: votes, variants: []*variant{{sum: md5.New()}}}
		for _, p := range span.parts {
			if err := e.tryShards(ctx, &search, p, sink); right && kind.Is(err, kind.Damaged) {
				return nil // the search hit its limit; treat it as inconclusive, as below
			} else if err != nil {
				return err
			}
		}
		if i := slices.IndexFunc(search.variants, func(v *variant) bool { return span.matches(v.sum) }); i >= 0 {
			wrong := search.variants[i].wrong
			for _, ref := range search.refs {
				// If intact shards produced a bad read, the corruption is in a cache.
				if stripes := wrong.verdicts(ref.Data); len(stripes) > 0 || wrong == nil && !right {
					e.mend(ref, stripes, noted)
				}
			}
			return nil
		}
		if !search.voted {
			break
		}
	}
	if right { // the data is still readable, and the scrub reports it as unresolved
		return nil
	}
	if len(search.refs) == 0 {
		return kind.New(kind.Damaged, "part %d does not match its stored MD5", span.parts[0].Number)
	}
	return kind.New(kind.Damaged, "no combination of the shards of %s matches the MD5 of part %d", search.refs[0].Data, span.parts[0].Number)
}

// shardSearch evaluates all combinations of shards in a single pass over the parts.
type shardSearch struct {
	votes    bool         // resolve inconsistent stripes by majority vote
	voted    bool         // at least one stripe was resolved by a vote
	refs     []fanout.Ref // erasure-coded parts searched so far
	variants []*variant
	decoded  int64 // bytes decoded so far
}

// searchPart extends the search by one part. Each candidate starts again with all shard
// combinations, because different shards may be corrupt in each part.
func (e *Engine) tryShards(ctx context.Context, search *shardSearch, p *metapb.Part, sink io.Writer) error {
	if len(p.DataId) == 0 {
		for _, v := range search.variants {
			v.sum.Write(p.Inline)
		}
		return nil
	}
	ref, err := refOf(p)
	if err != nil {
		return err
	}
	search.refs = append(search.refs, ref)
	sets := slices.Collect(fanout.Choices(ref.Layout.Scheme))
	for _, v := range search.variants {
		v.sets = sets
	}
	for n := range ref.Layout.Stripes() {
		s, err := e.cfg.Shards.ReadStripe(ctx, ref, n)
		if err != nil {
			return err
		}
		data, err := search.add(ctx, ref, n, s)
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
func (search *shardSearch) add(ctx context.Context, ref fanout.Ref, n int, s *fanout.Stripe) ([]byte, error) {
	defer s.Close()
	at := stripeID{ref.Data, n}
	data, verdict, sure := s.Only(search.votes)
	search.voted = search.voted || sure && len(verdict.Wrong) > 0
	var next []*variant
	for _, v := range search.variants {
		some := []*variant{v}
		if sure {
			v.add(at, data, verdict)
		} else {
			some, data = v.split(at, s)
			search.decoded += int64(len(v.sets)) * ref.Layout.StripeLen()
		}
		switch next = append(next, some...); {
		case ctx.Err() != nil:
			return nil, kind.Wrap(kind.Canceled, ctx.Err(), "compare %s", ref.Data)
		case search.decoded > maxDecoded || len(next) > maxVariants:
			return nil, kind.New(kind.Damaged, "cannot identify the corrupt shards of %s: too many combinations", ref.Data)
		}
	}
	search.variants = next
	return data, nil
}

// candidate is a group of shard combinations that have all decoded to the same data so far.
type variant struct {
	sets  [][]int // shard combinations for the current part
	sum   hash.Hash
	wrong *wrongStripe
}

// stripeID identifies a stripe within a multi-part search.
type stripeID struct {
	data id.Data
	n    int
}

// corruptStripe is a node in a linked list of the stripes that a candidate considers corrupt.
// Candidates share the nodes from before they diverged.
type wrongStripe struct {
	at      stripeID
	verdict fanout.Verdict
	before  *wrongStripe
}

// verdictsFor returns the verdicts for the given data ID, keyed by stripe number.
func (w *wrongStripe) verdicts(data id.Data) map[int]fanout.Verdict {
	all := map[int]fanout.Verdict{}
	for ; w != nil; w = w.before {
		if w.at.data == data {
			all[w.at.n] = w.verdict
		}
	}
	return all
}

func (v *variant) add(at stripeID, data []byte, verdict fanout.Verdict) {
	v.sum.Write(data)
	if len(verdict.Wrong) > 0 {
		v.wrong = &wrongStripe{at, verdict, v.wrong}
	}
}

// split divides v into one candidate for each distinct decoding of the stripe. It also returns the
// data decoded last.
func (v *variant) split(stripe stripeID, s *fanout.Stripe) (all []*variant, last []byte) {
	var accused [][]int // parallel to all; combinations that find the same shards corrupt decode to the same data
	for _, set := range v.sets {
		data, verdict, err := s.By(set)
		if err != nil {
			continue
		}
		last = data
		at := slices.IndexFunc(accused, func(wrong []int) bool { return slices.Equal(wrong, verdict.Wrong) })
		if at < 0 {
			sum, err := v.sum.(hash.Cloner).Clone()
			if err != nil {
				continue
			}
			next := &variant{sum: sum, wrong: v.wrong}
			next.add(stripe, data, verdict)
			at, all, accused = len(all), append(all, next), append(accused, verdict.Wrong)
		}
		all[at].sets = append(all[at].sets, set)
	}
	return all, last
}
