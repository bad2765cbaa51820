package rescue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/rescue/disk"
)

var (
	errTooFewShards       = errors.New("too few shards remain")
	errTooFewIntactShards = errors.New("too few intact shards")
	errTooManyExcluded    = errors.New("too few intact shards after excluding suspect shards")
)

// shardIndex lists the shards on one drive. Each call can cost a seek.
type shardIndex interface {
	Shards(data id.Data) []disk.Shard
}

// shardFinder locates shards on the drives.
type shardFinder struct {
	drives []shardIndex
	byID   map[string]int // position in drives
	codecs erasure.CodecCache
}

func newShardFinder(drives []*disk.Drive) *shardFinder {
	s := &shardFinder{byID: map[string]int{}}
	for i, d := range drives {
		s.drives, s.byID[string(d.ID[:])] = append(s.drives, d), i
	}
	return s
}

// search passes the shards of dataID on the recorded drives to use. If there are too few, or if use
// fails, it adds the shards on all other drives and tries again, because the record may be outdated.
// The length argument is the size of the data in bytes.
func (s *shardFinder) search(ctx context.Context, dataID id.Data, length int64, recorded [][]byte, use func([]*shardSet) error) error {
	var shards []disk.Shard
	try := func() error {
		generations, err := s.groupShards(shards, length)
		if err != nil {
			return err
		}
		return use(generations)
	}
	var probed []int
	for _, drive := range recorded {
		if i, ok := s.byID[string(drive)]; ok && !slices.Contains(probed, i) {
			shards, probed = append(shards, s.drives[i].Shards(dataID)...), append(probed, i)
		}
	}
	err := try()
	if err == nil || ctx.Err() != nil || isTargetError(err) {
		return err
	}
	tried := len(shards)
	for i, drive := range s.drives {
		if !slices.Contains(probed, i) {
			shards = append(shards, drive.Shards(dataID)...)
		}
	}
	if len(shards) == tried {
		return err
	}
	return try()
}

// shardSet holds the available shards of one generation of a data ID.
type shardSet struct {
	erasure.Layout
	codec  *erasure.Codec
	shards [][]disk.Shard // by shard index; a shard can have copies on several drives
}

// groupShards returns the generations that have enough shards to decode the data, most complete
// first, or an error if there are none. Several generations can exist if the cluster stopped while
// re-encoding the data.
func (s *shardFinder) groupShards(shards []disk.Shard, length int64) ([]*shardSet, error) {
	var found []*shardSet
	for _, shard := range shards {
		l := erasure.Layout{Scheme: erasure.Scheme{K: shard.K, M: shard.M}, BlockLen: shard.BlockLen, Length: length, Generation: shard.Data.Generation()}
		if l.Validate() != nil || l.ShardLen() != shard.Length {
			continue // the shard length does not match the manifest
		}
		i := slices.IndexFunc(found, func(set *shardSet) bool { return set.Layout == l })
		if i < 0 {
			i, found = len(found), append(found, &shardSet{Layout: l, shards: make([][]disk.Shard, l.Shards())})
		}
		found[i].shards[shard.Index] = append(found[i].shards[shard.Index], shard)
	}
	if len(found) == 0 {
		return nil, newTooFewShardsError(nil)
	}
	slices.SortStableFunc(found, func(a, b *shardSet) int { return cmp.Compare(b.numAvailable()-b.K, a.numAvailable()-a.K) })
	if found[0].numAvailable() < found[0].K {
		return nil, newTooFewShardsError(found[0])
	}
	found = slices.DeleteFunc(found, func(set *shardSet) bool { return set.numAvailable() < set.K })
	for _, set := range found {
		var err error
		if set.codec, err = s.codecs.Get(set.Scheme); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func newTooFewShardsError(shards *shardSet) error {
	if shards == nil {
		return fmt.Errorf("%w: found none", errTooFewShards)
	}
	return fmt.Errorf("%w: found %d of %d shards, need %d", errTooFewShards, shards.numAvailable(), shards.Shards(), shards.K)
}

// numAvailable returns the number of shards that have at least one copy.
func (ss *shardSet) numAvailable() (n int) {
	for _, copies := range ss.shards {
		if len(copies) > 0 {
			n++
		}
	}
	return n
}

// readAheadStripes is the number of stripes to prefetch.
const readAheadStripes = 2

// read decodes the data stripe by stripe and passes it to the write callback. It does not use the
// excluded shards.
func (ss *shardSet) read(ctx context.Context, exclude []int, write func([]byte) error) error {
	type stripe struct {
		blocks [][]byte
		err    error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next := make(chan stripe, readAheadStripes)
	go func() {
		defer close(next)
		for n := range ss.Stripes() {
			blocks, err := ss.readStripe(n, exclude)
			select {
			case next <- stripe{blocks, err}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	n := 0
	for s := range next {
		if s.err != nil {
			return s.err
		}
		for i, block := range s.blocks[:ss.K] {
			from, to := ss.Span(n, i, 0, ss.Length)
			if err := write(block[from:to]); err != nil {
				return err
			}
		}
		n++
	}
	return ctx.Err()
}

// readStripe reads K blocks of stripe n, preferring data shards, and reconstructs any missing data
// blocks.
func (ss *shardSet) readStripe(n int, exclude []int) ([][]byte, error) {
	blocks := make([][]byte, ss.Shards())
	got := 0
	for next := 0; got < ss.K && next < len(blocks); {
		var reads sync.WaitGroup
		begin := next
		for started := 0; got+started < ss.K && next < len(blocks); next++ {
			if slices.Contains(exclude, next) || len(ss.shards[next]) == 0 {
				continue
			}
			started++
			i := next
			reads.Go(func() { blocks[i] = readBlockFromAnyCopy(ss.shards[i], n) })
		}
		reads.Wait()
		for _, b := range blocks[begin:next] {
			if b != nil {
				got++
			}
		}
	}
	if got < ss.K {
		for _, i := range exclude {
			if readBlockFromAnyCopy(ss.shards[i], n) != nil {
				got++
			}
		}
		if got >= ss.K {
			return nil, errTooManyExcluded
		}
		return nil, fmt.Errorf("%w: stripe %d of %d has %d intact shards, need %d", errTooFewIntactShards, n+1, ss.Stripes(), got, ss.K)
	}
	want := make([]bool, len(blocks))
	missing := false
	for i := range ss.K {
		want[i] = blocks[i] == nil
		missing = missing || want[i]
	}
	if missing {
		return blocks, ss.codec.Reconstruct(blocks, want)
	}
	return blocks, nil
}

// readBlockFromAnyCopy returns the first intact copy of block n, or nil if there is none.
func readBlockFromAnyCopy(copies []disk.Shard, n int) []byte {
	for i := range copies {
		if b, err := copies[i].ReadBlock(n); err == nil {
			return b
		}
	}
	return nil
}

// maxReadAttempts limits the shard combinations that are tried when the shards are inconsistent.
const maxReadAttempts = 200

// exclusionSets returns the sets of shards to exclude in successive read attempts. The first set is
// empty, followed by each single shard, each pair, and so on. Every set leaves at least K shards to
// read.
func (ss *shardSet) exclusionSets() [][]int {
	all := [][]int{nil}
	for i := 0; i < len(all) && len(all) < maxReadAttempts; i++ {
		last := -1
		if set := all[i]; len(set) > 0 {
			last = set[len(set)-1]
		}
		for next := last + 1; next < ss.Shards(); next++ {
			if len(ss.shards[next]) > 0 && ss.numAvailable()-len(all[i]) > ss.K {
				all = append(all, append(slices.Clone(all[i]), next))
			}
		}
	}
	return all
}
