package server_test

import (
	"context"
	"strings"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
)

// corruptingDrive modifies a block after it has been verified, simulating a buffer that is used
// after release.
type corruptingDrive struct{ *nodetest.Drive }

func (c corruptingDrive) ReadBlock(ctx context.Context, want node.Spec, n, off int, dst []byte) (uint64, error) {
	sum, err := c.Drive.ReadBlock(ctx, want, n, off, dst)
	dst[len(dst)/2]++
	return sum, err
}

// Corruption must be detected in both full and partial block reads.
func TestReadDetectsCorruptionInTransit(t *testing.T) {
	p := newPair(t, nil)
	drive := corruptingDrive{nodetest.NewDrive(id.Drive{9})}
	if err := writeShard(t.Context(), drive, testSpec(1, 2)); err != nil {
		t.Fatal(err)
	}
	lender := serveDrives(t, nil, drive)
	r := newRemote(t, p.front, lender.Address, id.Drive{9}, nil)
	for _, length := range []int{1, 100, blockLen} {
		_, err := r.ReadBlock(t.Context(), testSpec(1, 2), 0, 0, make([]byte, length))
		if err == nil || !strings.Contains(err.Error(), "checksum mismatch in block") {
			t.Errorf("%d bytes: %v", length, err)
		}
	}
}
