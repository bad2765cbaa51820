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
	// maxShardSubsets is the maximum number of shard combinations to try. It is enough for all
	// combinations of a 12+4 scheme. Trying that many takes a few seconds of CPU time.
	maxShardSubsets = 2000
	// maxSearchDecodeBytes limits the number of bytes decoded in one Search. The whole part is
	// decoded once for each combination of shards. The limit is enough for 5 GiB of data with a 4+2
	// scheme, or 128 MiB with 12+4. Reaching it takes minutes of CPU time.
	maxSearchDecodeBytes = 256 << 30
	// maxCandidates limits the number of candidates in a Search, which keeps its memory to tens of
	// MiB. Without a limit, the number could grow exponentially with the number of parts that a
	// checksum covers.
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

// Candidates yields each distinct result of decoding the stripe from K of its blocks, together with
// its verdict. If a majority of blocks agree on a result, that result comes first. Use Candidates
// for data that can be verified one stripe at a time. Use Search if a checksum covers several
// stripes.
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

// Search identifies corrupt shards by finding the combination of shards whose data matches a
// checksum. The checksum may cover one or more parts. All combinations are evaluated in a single
// pass. Within a part, the same combination is used for every inconsistent stripe.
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

// StartPart starts an erasure-coded part. The caller must then add the part's stripes in order. All
// shard combinations are tried again for each candidate, because each part may have different
// corrupt shards.
func (search *Search) StartPart(ref Ref) {
	search.part = ref
	sets := slices.Collect(shardSubsets(ref.Layout.Scheme))
	for _, c := range search.candidates {
		c.sets = sets
	}
}

// AddStripe adds s, the next stripe of the current part, to all candidates and then closes it. It
// returns the stripe data as decoded by one of the candidates. It returns an error of kind Corrupt
// if the search exceeds its limits.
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

// Match finds the first candidate whose checksum is accepted by the matches function. It returns a
// verdict for each stripe in which that candidate found corrupt shards. The verdicts are keyed by
// data ID and stripe number.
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

// corruptStripe is an element of a linked list of the stripes that a candidate considers corrupt.
// When a candidate splits, the resulting candidates share its existing list.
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
// data of the last decoding.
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
