package erasure

import (
	"fmt"
	"strconv"
	"strings"

	"holdfast/node"
)

// Scheme is an erasure coding scheme with K data shards and M parity shards.
type Scheme struct{ K, M int }

// Shards returns the total number of shards, K+M.
func (s Scheme) Shards() int { return s.K + s.M }

// WriteQuorum returns the number of shards that must be durable before a write is acknowledged. It
// is K+1, or K if the scheme has no parity.
func (s Scheme) WriteQuorum() int { return s.K + min(1, s.M) }

func (s Scheme) String() string { return strconv.Itoa(s.K) + "+" + strconv.Itoa(s.M) }

// Validate returns an error if the shard counts are out of range.
func (s Scheme) Validate() error {
	if s.K < 1 || s.M < 0 || s.Shards() > node.MaxShards {
		return fmt.Errorf("erasure: scheme %s is invalid: use at least 1 data shard, and at most %d shards in total", s, node.MaxShards)
	}
	return nil
}

// Parse parses a scheme such as "4+2".
func Parse(text string) (Scheme, error) {
	left, right, ok := strings.Cut(text, "+")
	k, errK := strconv.ParseUint(left, 10, 8)
	m, errM := strconv.ParseUint(right, 10, 8)
	if !ok || errK != nil || errM != nil {
		return Scheme{}, fmt.Errorf("erasure: scheme %q is invalid: use DATA+PARITY, for example 4+2", text)
	}
	s := Scheme{K: int(k), M: int(m)}
	return s, s.Validate()
}

// Default returns the default scheme for a new cluster with the given number of drives. Two drives
// are not supported: the metadata quorum would need both, so the cluster would be less available
// than with one drive.
func Default(drives int) (Scheme, error) {
	switch {
	case drives < 1 || drives == 2:
		return Scheme{}, fmt.Errorf("erasure: unsupported drive count %d: must be 1 or at least 3", drives)
	case drives == 1:
		return Scheme{K: 1}, nil
	case drives <= 7:
		return Scheme{K: drives - 2, M: 2}, nil
	case drives < 12:
		return Scheme{K: 6, M: 2}, nil
	case drives < 16:
		return Scheme{K: 8, M: 4}, nil
	}
	return Scheme{K: 12, M: 4}, nil
}
