package sketch

// DigestLen is the size of a Digest in bytes.
const DigestLen = 16

// Digest is a condensed sketch that is small enough to store for every shard. Like sketches, the
// digests of intact shards form a codeword. A single corrupt byte is always detected. Corruption
// confined to one byte column (offsets that are equal modulo DigestLen) goes undetected with a
// probability of about 1 in 85. Each additional corrupt column reduces it by the same factor.
type Digest [DigestLen]byte

// Digest condenses the sketch. The sketch must not be used afterwards.
func (s *Sketch) Digest() (d Digest) {
	if s.sum == nil {
		return d
	}
	var middle [DigestLen * DigestLen]byte // two steps need 32 multiplications instead of 256
	s.addRows(middle[:], s.sum)
	s.addRows(d[:], middle[:])
	return d
}

// FromDigest returns a sketch whose Bytes method returns d. It can be compared only with other
// sketches returned by FromDigest.
func FromDigest(d Digest) *Sketch { return &Sketch{sum: d[:]} }
