package miniodisk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/klauspost/reedsolomon"
	"github.com/minio/highwayhash"
)

// blockHashKey is the fixed key of the HighwayHash that precedes each block of a shard.
const blockHashKey = "\x4b\xe7\x34\xfa\x8e\x23\x8a\xcd\x26\x3e\x83\xe6\xbb\x96\x85\x52" +
	"\x04\x0f\x93\x5d\xa3\x9f\x44\x14\x97\xe0\x9d\x13\x22\xde\x36\xa0"

// shard is one drive's shard of the part that is being read.
type shard struct {
	file    *metaFile
	index   int  // from 0; the data shards come first
	suspect bool // its last read failed or has not finished
}

// stripeReader decodes the stripes of one part.
type stripeReader struct {
	record  *record
	part    int
	parity  ParityCheck
	shards  []*shard
	offline []error // one for each drive that may have a shard, but whose metadata was unavailable
	coder   reedsolomon.Encoder
}

func ceilDiv(a, b int64) int64 { return (a + b - 1) / b }

// openStripes returns the stored bytes of a part, from offset. It buffers one stripe.
func (c *candidate) openStripes(ctx context.Context, part int, offset int64, parity ParityCheck) io.Reader {
	r := &stripeReader{record: c.winner, part: part, parity: parity}
	for position, f := range c.files {
		if c.winner.sameLayout(c.records[position]) {
			r.shards = append(r.shards, &shard{file: f, index: int(c.winner.distribution[position] - 1), suspect: f.member.overdue.Load() > 0})
		} else if f != nil && errors.Is(f.err, ErrUnavailable) {
			r.offline = append(r.offline, f.err)
		}
	}
	var blocks [][]byte
	position, size := offset-offset%stripeSize, c.winner.storedSizes[part]
	return &chunkReader{skip: offset % stripeSize, next: func() (block []byte, err error) {
		if position >= size {
			return nil, io.EOF
		}
		remaining := min(size-position, stripeSize-position%stripeSize) // in this stripe
		if position%stripeSize == 0 {
			if blocks, err = r.readStripe(ctx, position/stripeSize, remaining); err != nil {
				return nil, fmt.Errorf("miniodisk: read part %d at offset %d: %w", c.winner.partNumbers[part], position, err)
			}
		}
		block, blocks = blocks[0][:min(remaining, int64(len(blocks[0])))], blocks[1:]
		position += int64(len(block))
		return block, nil
	}}
}

// readStripe returns the data blocks of a stripe, including their padding.
func (r *stripeReader) readStripe(ctx context.Context, stripe, length int64) ([][]byte, error) {
	k := int(r.record.dataShards)
	blocks, err := r.readBlocks(ctx, stripe*(highwayhash.Size+ceilDiv(stripeSize, int64(k))), int(ceilDiv(length, int64(k))))
	if err != nil {
		return nil, err
	}
	var present []int
	for i, block := range blocks {
		if block != nil {
			present = append(present, i)
		}
	}
	last := present[len(present)-1]
	if last < k {
		return blocks[:k], nil
	}
	if r.coder == nil {
		if r.coder, err = reedsolomon.New(k, len(blocks)-k, reedsolomon.WithMaxGoroutines(1)); err != nil {
			return nil, err
		}
	}
	if len(present) == k {
		return blocks[:k], r.coder.ReconstructData(blocks)
	}
	spare := blocks[last]
	blocks[last] = nil
	if err = r.coder.Reconstruct(blocks); err == nil && !bytes.Equal(spare, blocks[last]) {
		err = fmt.Errorf("%w: the shards do not match their parity", ErrCorrupt)
	}
	return blocks[:k], err
}

// readBlocks returns k valid blocks by shard index, and one more for a parity check. It replaces
// each shard that fails, and reads all other shards if one is slow.
func (r *stripeReader) readBlocks(ctx context.Context, off int64, size int) ([][]byte, error) {
	required, wanted := int(r.record.dataShards), int(r.record.dataShards)
	slices.SortFunc(r.shards, func(a, b *shard) int { return a.cost() - b.cost() })
	if r.parity == ParityRequired && required > 1 {
		required, wanted = required+1, wanted+1
	} else if r.parity != NoParity && len(r.shards) > wanted && r.shards[wanted].file.member.overdue.Load() <= 0 {
		wanted++
	}
	type result struct {
		shard *shard
		block []byte
		err   error
	}
	var (
		results        = make(chan result, len(r.shards))
		blocks         = make([][]byte, len(r.record.distribution))
		errs           []error
		valid, started int
		slow           bool
		timer          = time.NewTimer(slowRead)
	)
	defer timer.Stop()
	for valid < wanted && valid+len(errs) < len(r.shards) && (!slow || valid < required) && ctx.Err() == nil {
		for ; started < len(r.shards) && (slow || started-len(errs) < wanted); started++ {
			s := r.shards[started]
			s.suspect = true
			go func() {
				block, err := r.readBlock(ctx, s.file, off, size)
				results <- result{s, block, err}
			}()
		}
		select {
		case result := <-results:
			if result.err != nil {
				errs = append(errs, result.err)
			} else {
				blocks[result.shard.index], result.shard.suspect = result.block, false
				valid++
			}
		case <-timer.C:
			if slow {
				return nil, fmt.Errorf("%w: no response within %v", ErrUnavailable, readTimeout)
			}
			slow = true
			timer.Reset(readTimeout)
		case <-ctx.Done():
		}
	}
	if valid < required {
		return nil, cmp.Or(ctx.Err(), r.shortage(valid, append(errs, r.offline...)))
	}
	return blocks, nil
}

// cost orders the shards. Data shards need no decoding. A suspect shard is still used as a last
// resort, because its other blocks can be intact.
func (s *shard) cost() int {
	if s.suspect {
		return maxSetSize + s.index
	}
	return s.index
}

// shortage returns the error for a stripe with too few valid blocks.
func (r *stripeReader) shortage(valid int, errs []error) error {
	k := int(r.record.dataShards)
	var offline []error
	damage := "no other shards exist"
	for _, err := range errs {
		if errors.Is(err, ErrUnavailable) {
			offline = append(offline, err)
		} else {
			damage = err.Error()
		}
	}
	switch {
	case valid == k:
		return ErrUnchecked
	case valid+len(offline) >= k:
		return offline[0]
	}
	return fmt.Errorf("%w: %d of the %d required shards are intact: %s", ErrCorrupt, valid, k, damage)
}

func (r *stripeReader) readBlock(ctx context.Context, f *metaFile, off int64, size int) ([]byte, error) {
	data, err := f.readShard(ctx, r.record, r.part, off, highwayhash.Size+size)
	if err != nil {
		return nil, err
	}
	if len(data) != highwayhash.Size+size || highwayhash.Sum(data[highwayhash.Size:], []byte(blockHashKey)) != [highwayhash.Size]byte(data) {
		return nil, fmt.Errorf("the block on %s is truncated or has a wrong hash", f.member.drive.Name())
	}
	return data[highwayhash.Size:], nil
}
