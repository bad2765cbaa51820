package index

import (
	"encoding/binary"
	"fmt"

	"holdfast/node/drive/log"
)

const (
	unreadPrefix = "su"
	unreadKeyLen = len(unreadPrefix) + 3*8
)

// UnreadRange is a part of a log segment that a replay could not read. Its records are missing from
// the index.
type UnreadRange struct {
	From log.Pos
	End  int64
}

func (r UnreadRange) key() []byte {
	k := binary.BigEndian.AppendUint64([]byte(unreadPrefix), r.From.Segment)
	k = binary.BigEndian.AppendUint64(k, uint64(r.From.Offset))
	return binary.BigEndian.AppendUint64(k, uint64(r.End))
}

// UnreadRanges returns the stored ranges in log order.
func (idx *Index) UnreadRanges() (ranges []UnreadRange, err error) {
	txn := idx.cfg.DB.Begin(false)
	defer txn.Discard()
	it := txn.Iterate([]byte(unreadPrefix))
	defer it.Close()
	for it.Seek([]byte(unreadPrefix)); it.Valid(); it.Next() {
		k, u64 := it.Item().Key(), binary.BigEndian.Uint64
		if len(k) != unreadKeyLen {
			return nil, fmt.Errorf("%w: invalid key of an unread range", ErrFormat)
		}
		ranges = append(ranges, UnreadRange{log.Pos{Segment: u64(k[2:]), Offset: int64(u64(k[10:]))}, int64(u64(k[18:]))})
	}
	return ranges, txn.Err()
}

// AddUnreadRange stores a range. A replay must call it before it continues after the range.
func (idx *Index) AddUnreadRange(r UnreadRange) error { return idx.setKey(r.key(), []byte{}) }

// RemoveUnreadRange deletes a stored range.
func (idx *Index) RemoveUnreadRange(r UnreadRange) error { return idx.setKey(r.key(), nil) }

// setKey sets one key in a separate transaction. A nil value deletes the key.
func (idx *Index) setKey(key, value []byte) (err error) {
	txn := idx.cfg.DB.Begin(true)
	defer txn.Discard()
	if value == nil {
		err = txn.Delete(key)
	} else {
		err = txn.Set(key, value)
	}
	if err != nil {
		return err
	}
	return txn.Commit()
}
