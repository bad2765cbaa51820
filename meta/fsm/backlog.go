package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// A version or upload can have 10,000 parts. Dropping the data references of all these parts in one
// command would exceed the transaction size limit and stall the group. If there are more than
// releaseBatch references to drop, they are therefore stored in a backlog of Release records. Each
// later command processes one batch, oldest first. A reference still counts until its batch is
// processed.

// releaseData drops one reference to each data ID. If the IDs do not fit in one batch, it adds them
// to the backlog instead.
func (a *applier) releaseData(dataIDs [][]byte) error {
	if len(dataIDs) <= a.batch {
		for _, dataID := range dataIDs {
			if err := a.dropRef(dataID); err != nil {
				return err
			}
		}
		return nil
	}
	for batch := range slices.Chunk(dataIDs, a.batch) {
		if err := a.addToBacklog(&metapb.Release{DataIds: bytes.Join(batch, nil)}); err != nil {
			return err
		}
	}
	return nil
}

// addToBacklog appends a Release record to the backlog.
func (a *applier) addToBacklog(release *metapb.Release) error {
	if err := saveRecord(a.s, releaseKey(a.index, a.releases), release); err != nil {
		return err
	}
	a.releases++
	n, err := loadBacklogLen(a.s)
	if err != nil {
		return err
	}
	return a.setBacklogLen(n + 1)
}

// loadBacklogLen returns the number of Release records. The count is stored so that commands do not
// need to open an iterator to check for a backlog.
func loadBacklogLen(r Reader) (uint64, error) {
	b, err := r.Get([]byte{tableBacklog})
	if err != nil {
		return 0, fmt.Errorf("fsm: read backlog: %w", err)
	}
	switch len(b) {
	case 0:
		return 0, nil
	case sequenceLen:
		return binary.BigEndian.Uint64(b), nil
	}
	return 0, corruptionError("backlog", nil)
}

func (a *applier) setBacklogLen(n uint64) error {
	if n == 0 {
		return a.s.Delete([]byte{tableBacklog})
	}
	return a.s.Set([]byte{tableBacklog}, encodeSequence(n))
}

// processBacklog drops one batch of references from the backlog and reports whether more remain.
func (a *applier) processBacklog() (more bool, err error) {
	n, err := loadBacklogLen(a.s)
	if err != nil || n == 0 {
		return false, err
	}
	key, r, err := a.oldestRelease()
	if err != nil {
		return false, err
	}
	done := true
	if len(r.UploadId) > 0 {
		done, err = a.dropParts(r.UploadId, r.Kept)
	} else {
		for dataID := range slices.Chunk(r.DataIds, id.Size) {
			if err = a.dropRef(dataID); err != nil {
				break
			}
		}
	}
	if err != nil || !done {
		return true, err
	}
	if err := a.s.Delete(key); err != nil {
		return false, err
	}
	return n > 1, a.setBacklogLen(n - 1)
}

func (a *applier) oldestRelease() ([]byte, *metapb.Release, error) {
	it := a.s.Iterate([]byte{tableRelease})
	defer it.Close()
	it.Seek([]byte{tableRelease})
	if !it.Valid() {
		return nil, nil, corruptionError("backlog count is nonzero but there are no release records", nil)
	}
	b, err := it.Value()
	if err != nil {
		return nil, nil, fmt.Errorf("fsm: read release: %w", err)
	}
	r := &metapb.Release{}
	if err := proto.Unmarshal(b, r); err != nil {
		return nil, nil, corruptionError("release", err)
	}
	return slices.Clone(it.Key()), r, nil
}

// dropParts deletes up to releaseBatch part records of a completed or aborted upload, and reports
// whether all parts have now been deleted. It also releases the data of each part, unless the part
// is marked in the keptParts bitmap.
func (a *applier) dropParts(uploadID, keptParts []byte) (done bool, err error) {
	parts, more, err := readParts(a.s, uploadID, 0, a.batch)
	if err != nil {
		return false, err
	}
	for _, p := range parts {
		if err := a.s.Delete(partKey(uploadID, p.Number)); err != nil {
			return false, err
		}
		if len(p.DataId) == 0 || isBitSet(keptParts, p.Number) {
			continue
		}
		if err := a.dropRef(p.DataId); err != nil {
			return false, err
		}
	}
	return !more, nil
}

func isBitSet(bits []byte, n uint32) bool {
	return int(n/8) < len(bits) && bits[n/8]&(1<<(n%8)) != 0
}

func setBit(bits []byte, n uint32) []byte {
	for int(n/8) >= len(bits) {
		bits = append(bits, 0)
	}
	bits[n/8] |= 1 << (n % 8)
	return bits
}
