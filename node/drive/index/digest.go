package index

import (
	"bytes"
	"encoding/binary"
	"time"

	"holdfast/node"
	"holdfast/node/drive/kv"
	"holdfast/node/drive/log"
	"holdfast/node/sketch"
)

const (
	digestPrefix = "sd"
	digestLen    = 24 + sketch.DigestLen
	passKey      = "ss"
	passLen      = 64
)

// Digest records that a scrub pass has verified the shard at a location.
type Digest struct {
	Shard    node.Shard
	Pass     uint64
	Location log.Pos
	Sum      sketch.Digest
}

// Pass is the state of the latest scrub pass. See node.Scrubber.
type Pass struct {
	Number    uint64
	Completed uint64 // number of the last complete pass
	Started   time.Time
	Next      log.Pos // where the pass continues
	End       log.Pos // end of the log when the pass started
	Shards    int64   // number of shards verified so far
}

func digestKey(s node.Shard) []byte {
	k := entryKey(s)
	copy(k, digestPrefix)
	return k
}

// readFixedLenValue returns the value of key. It returns nil if the key does not exist or its value
// does not have the given length.
func readFixedLenValue(txn *kv.Txn, key []byte, length int) ([]byte, error) {
	item, err := txn.Get(key)
	if item == nil || err != nil {
		return nil, err
	}
	b, err := item.ValueCopy(nil)
	if len(b) != length {
		return nil, err
	}
	return b, err
}

// Pass returns the state most recently stored by SavePass, or the zero value if there is none.
func (idx *Index) Pass() (Pass, error) {
	txn := idx.cfg.DB.Begin(false)
	defer txn.Discard()
	b, err := readFixedLenValue(txn, []byte(passKey), passLen)
	if b == nil {
		return Pass{}, err
	}
	u64 := binary.LittleEndian.Uint64
	return Pass{
		Number: u64(b), Completed: u64(b[8:]), Started: time.Unix(0, int64(u64(b[16:]))),
		Next: getPos(b[24:]), End: getPos(b[40:]), Shards: int64(u64(b[56:])),
	}, nil
}

// SavePass stores the state of a pass and its new digests in one transaction. Calls to SavePass and
// DeleteOldDigests must not overlap.
func (idx *Index) SavePass(p Pass, digests []Digest) error {
	txn := idx.cfg.DB.Begin(true)
	defer txn.Discard()
	for _, d := range digests {
		b := make([]byte, digestLen)
		binary.LittleEndian.PutUint64(b, d.Pass)
		putPos(b[8:], d.Location)
		copy(b[24:], d.Sum[:])
		if err := txn.Set(digestKey(d.Shard), b); err != nil {
			return err
		}
	}
	b := make([]byte, passLen)
	binary.LittleEndian.PutUint64(b, p.Number)
	binary.LittleEndian.PutUint64(b[8:], p.Completed)
	binary.LittleEndian.PutUint64(b[16:], uint64(p.Started.UnixNano()))
	putPos(b[24:], p.Next)
	putPos(b[40:], p.End)
	binary.LittleEndian.PutUint64(b[56:], uint64(p.Shards))
	if err := txn.Set([]byte(passKey), b); err != nil {
		return err
	}
	return txn.Commit()
}

// Digest returns the latest digest of a shard. Its Pass field is 0 if there is none.
func (idx *Index) Digest(s node.Shard) (Digest, error) {
	txn := idx.cfg.DB.Begin(false)
	defer txn.Discard()
	b, err := readFixedLenValue(txn, digestKey(s), digestLen)
	if b == nil {
		return Digest{}, err
	}
	return Digest{Shard: s, Pass: binary.LittleEndian.Uint64(b), Location: getPos(b[8:]), Sum: sketch.Digest(b[24:])}, nil
}

// DeleteOldDigests examines up to limit digests and deletes those that predate the given pass. It
// starts at cursor, which is nil in the first call. It returns the cursor for the next call, or nil
// if it has reached the end.
func (idx *Index) DeleteOldDigests(pass uint64, cursor []byte, limit int) (next []byte, err error) {
	old, next, err := idx.findOldDigests(pass, cursor, limit)
	if err != nil || len(old) == 0 {
		return next, err
	}
	txn := idx.cfg.DB.Begin(true)
	defer txn.Discard()
	for _, key := range old {
		if err := txn.Delete(key); err != nil {
			return nil, err
		}
	}
	return next, txn.Commit()
}

func (idx *Index) findOldDigests(pass uint64, cursor []byte, limit int) (keys [][]byte, next []byte, err error) {
	txn := idx.cfg.DB.Begin(false)
	defer txn.Discard()
	it := txn.Iterate([]byte(digestPrefix))
	defer it.Close()
	if cursor == nil {
		cursor = []byte(digestPrefix)
	}
	for it.Seek(cursor); it.Valid(); it.Next() {
		if limit--; limit < 0 {
			return keys, bytes.Clone(it.Item().Key()), txn.Err()
		}
		err := it.Item().Value(func(b []byte) error {
			if len(b) != digestLen || binary.LittleEndian.Uint64(b) < pass {
				keys = append(keys, bytes.Clone(it.Item().Key()))
			}
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return keys, nil, txn.Err()
}
