package fanout

import (
	"context"
	"hash"
	"iter"
	"slices"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
)

const (
	// maxShardSubsets is the maximum number of shard combinations tried. It covers all combinations
	// of 12+4 and takes a few seconds of CPU time.
	maxShardSubsets = 2000
	// maxSearchDecodeBytes limits the bytes decoded in one Search. Each combination of shards costs
	// the size of the part. The limit is enough for 5 GiB with 4+2 or 128 MiB with 12+4, and takes
	// minutes of CPU time.
	maxSearchDecodeBytes = 256 << 30
	// maxCandidates limits the memory of a Search to tens of MiB. The number of combinations
	// multiplies with each part covered by the same checksum.
	maxCandidates = 100_000
)

// shardSubsets yields the subsets of K shards of a scheme, up to maxShardSubsets.
func shardSubsets(s erasure.Scheme) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		left := maxShardSubsets
		for set := range erasure.Subsets(1<<s.Shards()-1, s.K) {
			if left--; left < 0 || !yield(erasure.BitIndexes(set)) {
				return
			}
		}
	}
}

// decoding is the result of decoding a stripe from one combination of shards.
type decoding struct {
	set     []int
	data    []byte
	verdict Verdict
	group   int // shared by decodings with the same data; numbered from 0 in order of appearance
}

// decodings decodes the stripe from each combination in turn, skipping those that cannot be
// decoded.
func (s *RawStripe) decodings(sets iter.Seq[[]int]) iter.Seq[decoding] {
	return func(yield func(decoding) bool) {
		var seen [][]int // combinations that find the same shards corrupt decode to the same data
		for set := range sets {
			data, v, err := s.decodeFrom(set)
			if err != nil {
				continue
			}
			group := slices.IndexFunc(seen, func(corrupt []int) bool { return slices.Equal(corrupt, v.Corrupt) })
			if group < 0 {
				group, seen = len(seen), append(seen, v.Corrupt)
			}
			if !yield(decoding{set, data, v, group}) {
				return
			}
		}
	}
}

// Candidates yields each distinct decoding of the stripe from K of its blocks, with the
// corresponding verdict. The majority decoding, if any, comes first. It is for data that can be
// verified one stripe at a time; use Search if a checksum covers several stripes.
func (s *RawStripe) Candidates() iter.Seq2[[]byte, Verdict] {
	return func(yield func([]byte, Verdict) bool) {
		data, majority, hasMajority := s.decodeByMajority()
		if hasMajority && !yield(data, majority) {
			return
		}
		groups := 0
		for d := range s.decodings(shardSubsets(s.layout.Scheme)) {
			if d.group < groups {
				continue
			}
			groups++
			if hasMajority && slices.Equal(d.verdict.Corrupt, majority.Corrupt) {
				continue
			}
			if !yield(d.data, d.verdict) {
				return
			}
		}
	}
}

// Search identifies corrupt shards from a checksum that covers one or more parts. It evaluates all
// combinations of shards in a single pass, using the same combination for all inconsistent stripes
// of a part.
type Search struct {
	useMajority  bool
	majorityUsed bool
	part         Ref // the part being added
	candidates   []*candidate
	decoded      int64 // bytes decoded so far
}

// NewSearch creates a Search that computes checksums with sum, which must implement hash.Cloner. If
// useMajority is true, inconsistent stripes are resolved by majority vote where possible.
func NewSearch(sum hash.Hash, useMajority bool) *Search {
	return &Search{useMajority: useMajority, candidates: []*candidate{{sum: sum}}}
}

// AddInline adds a part that is not erasure-coded.
func (search *Search) AddInline(data []byte) {
	for _, c := range search.candidates {
		c.sum.Write(data)
	}
}

// StartPart starts an erasure-coded part, whose stripes must then be added in order. Each candidate
// starts again with all shard combinations, because different shards may be corrupt in each part.
func (search *Search) StartPart(ref Ref) {
	search.part = ref
	sets := slices.Collect(shardSubsets(ref.Layout.Scheme))
	for _, c := range search.candidates {
		c.sets = sets
	}
}

// AddStripe extends all candidates by the next stripe of the current part, and closes s. It returns
// the stripe data as decoded by one of the candidates. The error has kind Corrupt if the search
// exceeds its limits.
func (search *Search) AddStripe(ctx context.Context, s *RawStripe) ([]byte, error) {
	defer s.Close()
	ref := search.part
	at := stripeID{ref.Data, s.n}
	data, verdict, unambiguous := s.decodeUnambiguous(search.useMajority)
	search.majorityUsed = search.majorityUsed || unambiguous && len(verdict.Corrupt) > 0
	var next []*candidate
	for _, c := range search.candidates {
		branches := []*candidate{c}
		if unambiguous {
			c.appendStripe(at, data, verdict)
		} else {
			branches, data = c.split(at, s)
			search.decoded += int64(len(c.sets)) * ref.Layout.StripeLen()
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

// MajorityUsed reports whether at least one stripe was resolved by a vote.
func (search *Search) MajorityUsed() bool { return search.majorityUsed }

// Match finds the first candidate whose checksum satisfies matches. It returns the verdicts for the
// stripes in which that candidate found corrupt shards, keyed by data ID and stripe number.
func (search *Search) Match(matches func(hash.Hash) bool) (corrupt map[id.Data]map[int]Verdict, ok bool) {
	i := slices.IndexFunc(search.candidates, func(c *candidate) bool { return matches(c.sum) })
	if i < 0 {
		return nil, false
	}
	corrupt = map[id.Data]map[int]Verdict{}
	for w := search.candidates[i].corrupt; w != nil; w = w.prev {
		if corrupt[w.stripe.data] == nil {
			corrupt[w.stripe.data] = map[int]Verdict{}
		}
		corrupt[w.stripe.data][w.stripe.n] = w.verdict
	}
	return corrupt, true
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
	verdict Verdict
	prev    *corruptStripe
}

func (c *candidate) appendStripe(stripe stripeID, data []byte, verdict Verdict) {
	c.sum.Write(data)
	if len(verdict.Corrupt) > 0 {
		c.corrupt = &corruptStripe{stripe, verdict, c.corrupt}
	}
}

// split divides c into one candidate for each distinct decoding of the stripe. It also returns the
// data decoded last.
func (c *candidate) split(stripe stripeID, s *RawStripe) (all []*candidate, last []byte) {
	byGroup := map[int]*candidate{}
	for d := range s.decodings(slices.Values(c.sets)) {
		last = d.data
		branch := byGroup[d.group]
		if branch == nil {
			sum, err := c.sum.(hash.Cloner).Clone()
			if err != nil {
				continue
			}
			branch = &candidate{sum: sum, corrupt: c.corrupt}
			branch.appendStripe(stripe, d.data, d.verdict)
			byGroup[d.group], all = branch, append(all, branch)
		}
		branch.sets = append(branch.sets, d.set)
	}
	return all, last
}
