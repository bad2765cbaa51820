package nodetest

import (
	"bytes"
	"context"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
)

func TestMemoryDriveConformance(t *testing.T) {
	RunConformanceTests(t, func() node.Drive { return NewDrive(id.Drive{1}) })
}

// An undetectable fault would invalidate every test that uses it.
func TestInjectedCorruptionIsDetected(t *testing.T) {
	ctx := context.Background()
	for name, harm := range map[string]func(*Drive, node.Spec) bool{
		"flip":     func(d *Drive, s node.Spec) bool { return d.FlipBit(s.Shard, 1, 17) },
		"truncate": func(d *Drive, s node.Spec) bool { return d.Truncate(s.Shard) },
		"zero":     func(d *Drive, s node.Spec) bool { return d.Zero(s.Shard) },
		"restamp":  func(d *Drive, s node.Spec) bool { return d.ModifySpec(s.Shard, func(s *node.Spec) { s.Length++ }) },
		"misdirect": func(d *Drive, s node.Spec) bool {
			other := s
			other.Index++
			writeShard(t, d, other, 2)
			return d.Misdirect(d, other.Shard, s.Shard)
		},
	} {
		d := NewDrive(id.Drive{1})
		spec := testSpec(1, testBlockLen+1000)
		writeShard(t, d, spec, 1)
		if !harm(d, spec) {
			t.Fatalf("%s: did nothing", name)
		}
		if _, err := d.ReadBlock(ctx, spec, 1, 0, make([]byte, 5)); !kind.Is(err, kind.Corrupt) {
			t.Errorf("%s: read: %v", name, err)
		}
		// Verify only checks a shard against its stored spec, so only readers detect a modified
		// spec.
		if err := d.Verify(ctx, spec.Shard, nil); name != "restamp" && !kind.Is(err, kind.Corrupt) {
			t.Errorf("%s: verify: %v", name, err)
		}
	}
}

func TestTrailerSpaceIsOverwritten(t *testing.T) {
	d := NewDrive(id.Drive{1})
	w, _ := d.Create(context.Background(), testSpec(1, 10))
	block := node.AllocBlock(10)
	if err := w.WriteBlock(context.Background(), block, node.Checksum(block)); err != nil {
		t.Fatal(err)
	}
	if bytes.Count(block[:10+node.BlockTrailer], []byte{0xEE}) != node.BlockTrailer {
		t.Error("the trailer space after the block was not overwritten")
	}
	w.Abort()
}
