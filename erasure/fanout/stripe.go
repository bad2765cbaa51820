package fanout

import (
	"io"

	"holdfast/erasure"
	"holdfast/node"
)

// stripe holds the buffers for one stripe of a write.
type stripe struct {
	n       int // stripe number
	dataLen int // bytes of data, excluding padding
	size    int // block size
	count   int // number of blocks
	bufs    [node.MaxShards]block
	slices  [node.MaxShards][]byte // bufs resliced to size
	sums    [node.MaxShards]uint64 // checksums of slices, set by encode
}

// newStripe allocates a stripe with the given number of blocks and maximum block size.
func (f *Fanout) newStripe(numBlocks, blockSize int) *stripe {
	s := f.stripePool.Get().(*stripe)
	s.count = numBlocks
	for i := range numBlocks {
		s.bufs[i] = f.blocks.get(blockSize)
	}
	return s
}

func (f *Fanout) freeStripe(s *stripe) {
	for i := range s.count {
		f.blocks.put(s.bufs[i])
		s.bufs[i], s.slices[i] = nil, nil
	}
	f.stripePool.Put(s)
}

// reset prepares the buffers to hold stripe n.
func (s *stripe) reset(n, dataLen, blockSize int) {
	s.n, s.dataLen, s.size = n, dataLen, blockSize
	for i := range s.count {
		s.slices[i] = (*s.bufs[i])[:blockSize]
	}
}

func (s *stripe) blocks() [][]byte { return s.slices[:s.count] }

// encode computes the parity blocks and the checksum of every block. Each checksum is sent to the
// drive with its block, and is returned when the block is read.
func (s *stripe) encode(c *erasure.Codec) error {
	if err := c.Encode(s.blocks()); err != nil {
		return err
	}
	for i, b := range s.blocks() {
		s.sums[i] = node.Checksum(b)
	}
	return nil
}

// data returns data block i without its padding.
func (s *stripe) data(i int) []byte {
	left := s.dataLen - i*s.size
	return s.slices[i][:max(0, min(s.size, left))]
}

// fill reads from src into the k data blocks and zeroes the padding. After each block, it calls the
// progress callback with the number of bytes read.
func (s *stripe) fill(src io.Reader, k int, progress func(bytes int)) error {
	first := *s.bufs[0]
	if k > 1 && s.dataLen <= cap(first)-node.BlockTrailer {
		// Read a short stripe in one call, and split it into blocks afterwards. If src encrypts in
		// place, it needs a buffer that holds whole chunks.
		whole := first[:s.dataLen]
		if err := readFull(src, whole); err != nil {
			return err
		}
		for i := 1; i < k; i++ {
			from := min(i*s.size, s.dataLen)
			n := copy(s.slices[i], whole[from:])
			clear(s.slices[i][n:])
		}
		progress(s.dataLen)
		return nil
	}
	for i := range k {
		data := s.data(i)
		if err := readFull(src, data); err != nil {
			return err
		}
		clear(s.slices[i][len(data):])
		if len(data) > 0 {
			progress(len(data))
		}
	}
	return nil
}

// readFull is like io.ReadFull, but does not discard an error returned with the last bytes. Such an
// error can report an invalid signature or checksum, in which case the body must not be stored.
func readFull(src io.Reader, p []byte) error {
	for len(p) > 0 {
		n, err := src.Read(p)
		if n < 0 || n > len(p) {
			panic("fanout: reader returned an invalid byte count")
		}
		p = p[n:]
		switch {
		case err == nil:
		case err != io.EOF:
			return err
		case len(p) > 0:
			return io.ErrUnexpectedEOF
		}
	}
	return nil
}
