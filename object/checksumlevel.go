package object

import (
	"context"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// isExtendedChecksum reports whether an algorithm requires release.ExtendedChecksums. Older nodes
// store such a checksum unchanged, but can neither compute nor report it.
func isExtendedChecksum(a metapb.Checksum_Algorithm) bool { return a > metapb.Checksum_SHA256 }

// requireLevelForChecksum returns an error if some nodes may not support the algorithm.
func (e *Engine) requireLevelForChecksum(ctx context.Context, a metapb.Checksum_Algorithm) error {
	if !isExtendedChecksum(a) {
		return nil
	}
	level, err := e.awaitLevel(ctx, release.ExtendedChecksums)
	if err == nil && level < release.ExtendedChecksums {
		return kind.New(kind.NotImplemented, `The checksum algorithm %s is not available until the cluster upgrade is finished. Run "holdfast admin upgrade status" to see what remains.`, a)
	}
	return err
}

// adoptedChecksum returns the checksum that the adopted version had in its source, or nil if that
// checksum cannot be verified and stored. If the result is nil, the version gets the default
// checksum.
func (e *Engine) adoptedChecksum(a *Adoption) *ChecksumValue {
	c := a.Checksum
	switch {
	case c == nil, isExtendedChecksum(c.Algorithm) && e.protocolLevel() < release.ExtendedChecksums:
		return nil
	case a.Multipart && c.Type == metapb.Checksum_FULL_OBJECT && !c.Algorithm.IsCRC():
		return nil
	}
	return c
}
