package drive

import (
	"fmt"

	"holdfast/internal/buffer"
	"holdfast/node"
	"holdfast/node/drive/index"
	"holdfast/node/drive/shard"
	"holdfast/node/sketch"
)

// readBlockFromLog verifies a block stored in the shard log and copies the requested range to dst.
func (d *Drive) readBlockFromLog(e index.Entry, n, off int, dst []byte) (sum uint64, err error) {
	size := e.BlockSize(n)
	at := int64(blockOffset(e.Spec, n))
	if len(dst) == size { // read directly into the caller's buffer
		var trailer [shard.TrailerLen]byte
		if err := d.shard.ReadPart(e.Location, at, dst, trailer[:]); err != nil {
			return 0, err
		}
		return shard.VerifyBlock(trailer[:], e.Spec, n, dst)
	}
	b := buffer.Get(size + shard.TrailerLen)
	defer buffer.Put(b)
	if err := d.shard.ReadPart(e.Location, at, *b); err != nil {
		return 0, err
	}
	if _, err := shard.VerifyBlock((*b)[size:], e.Spec, n, (*b)[:size]); err != nil {
		return 0, err
	}
	copy(dst, (*b)[off:size])
	return node.Checksum((*b)[off:][:len(dst)]), nil
}

// verifyRecord verifies the log record of a shard. If the record contains the shard's blocks, they
// are also verified and added to digest.
func (d *Drive) verifyRecord(e index.Entry, digest *sketch.Sketch) error {
	b := buffer.Get(int(e.Bytes))
	defer buffer.Put(b)
	recordKind, payload, err := d.shard.Read(e.Location, *b)
	if err != nil {
		return err
	}
	op, err := decodeRecord(e.Location, recordKind, payload)
	if err != nil {
		return err
	}
	if got := op.Shard; recordKind != kindShard || got.Spec != e.Spec || got.Blob != e.Blob {
		return fmt.Errorf("%w: shard record mismatch: got %s, want %s", shard.ErrCorrupt, got.Shard, e.Shard)
	}
	if e.Blob != 0 {
		return nil
	}
	return verifyLogBlocks(e.Spec, payload, digest)
}

// verifyLogBlocks verifies the blocks in the payload of a shard's record, and adds them to digest.
func verifyLogBlocks(spec node.Spec, payload []byte, digest *sketch.Sketch) error {
	for n := range spec.Blocks() {
		block := payload[blockOffset(spec, n):]
		size := spec.BlockSize(n)
		if _, err := shard.VerifyBlock(block[size:], spec, n, block[:size]); err != nil {
			return err
		}
		digest.Add(block[:size])
	}
	return nil
}
