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
	// maxDecoded bounds what is decoded to find the right shards of one part, in bytes: each combination of shards costs the part's size. It is
	// enough for 5 GiB in 4+2 and for 128 MiB in 12+4, and takes minutes of CPU.
	maxDecoded = 256 << 30
	// maxVariants bounds the memory of a search to some tens of MiB. The combinations of the parts under one MD5 multiply.
	maxVariants = 100_000
)

// settlePlain finds the shards of plain parts that were stored wrong, by their MD5, and has them rebuilt. Where the shards of a stripe
// contradict each other, most votes count if there is a majority. Else, or if the MD5 refutes it, each combination is tried, the same one in
// all such stripes of a part. right is whether the parts were read right.
func (e *Engine) settlePlain(ctx context.Context, span md5Span, right bool, sink io.Writer, noted *wrongData) error {
	var search shardSearch
	for _, votes := range []bool{true, false} {
		search = shardSearch{votes: votes, variants: []*variant{{sum: md5.New()}}}
		for _, p := range span.parts {
			if err := e.tryShards(ctx, &search, p, sink); right && kind.Is(err, kind.Damaged) {
				return nil // the search gave up: undecided, as below
			} else if err != nil {
				return err
			}
		}
		if i := slices.IndexFunc(search.variants, func(v *variant) bool { return span.matches(v.sum) }); i >= 0 {
			wrong := search.variants[i].wrong
			for _, ref := range search.refs {
				// If wrong bytes were read from right shards, they are in a cache.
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
	if right { // nothing is lost yet, and the scrub counts it as undecided
		return nil
	}
	if len(search.refs) == 0 {
		return kind.New(kind.Damaged, "part %d has another MD5 than it was stored with", span.parts[0].Number)
	}
	return kind.New(kind.Damaged, "no combination of the shards of %s has the MD5 of part %d", search.refs[0].Data, span.parts[0].Number)
}

// shardSearch reads parts once, by all combinations of their shards at the same time.
type shardSearch struct {
	votes    bool         // a majority decides
	voted    bool         // one has decided somewhere
	refs     []fanout.Ref // of the parts so far that have shards
	variants []*variant
	decoded  int64 // bytes
}

// tryShards adds the next part to a search. Each variant goes on with all combinations: other shards may be wrong than in the part before.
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

// add has all variants go on through stripe n, and closes it. It returns the data that one of them tells.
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
			return nil, kind.New(kind.Damaged, "the shards of %s have too many combinations to find the right one", ref.Data)
		}
	}
	search.variants = next
	return data, nil
}

// variant is what some combinations of shards have told so far: the same.
type variant struct {
	sets  [][]int // of the part that is being read
	sum   hash.Hash
	wrong *wrongStripe
}

// stripeID names a stripe among those of several parts.
type stripeID struct {
	data id.Data
	n    int
}

// wrongStripe is one in which shards are wrong if a variant is right, and those before it, which variants share.
type wrongStripe struct {
	at      stripeID
	verdict fanout.Verdict
	before  *wrongStripe
}

// verdicts are those on one part, by stripe.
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

// split has the combinations of a variant go on by themselves where they tell different data of a stripe. It returns the last of these, too.
func (v *variant) split(stripe stripeID, s *fanout.Stripe) (all []*variant, last []byte) {
	var accused [][]int // by each of all: who accuses the same shards tells the same data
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
