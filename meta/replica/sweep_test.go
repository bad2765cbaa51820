package replica

import (
	"encoding/binary"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/meta/fsm"
	"holdfast/meta/raftstate"
)

// tombstoneKV is a range of numbered keys that are deleted in order. As in Badger, a seek has to
// scan past the deleted keys.
type tombstoneKV struct {
	raftstate.KV
	raftstate.Txn
	keys, deleted, steps, at uint32
}

func (k *tombstoneKV) Begin(bool) raftstate.Txn    { return k }
func (k *tombstoneKV) Iterate([]byte) fsm.Iterator { return k }
func (k *tombstoneKV) Delete([]byte) error         { k.deleted++; return nil }
func (k *tombstoneKV) Commit() error               { return nil }
func (k *tombstoneKV) Discard()                    {}
func (k *tombstoneKV) Close()                      {}
func (k *tombstoneKV) Valid() bool                 { return k.at < k.keys }
func (k *tombstoneKV) Next()                       { k.at++; k.steps++ }
func (k *tombstoneKV) Key() []byte {
	return binary.BigEndian.AppendUint32(raftstate.RangePrefix(1), k.at)
}
func (k *tombstoneKV) Value() ([]byte, error) { return nil, nil }

func (k *tombstoneKV) Seek(key []byte) {
	if k.at = 0; len(key) > raftstate.RangePrefixLen {
		k.at = binary.BigEndian.Uint32(key[raftstate.RangePrefixLen:])
	}
	for k.at < k.deleted {
		k.Next()
	}
}

func TestSweepIsLinearAndPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv := &tombstoneKV{keys: 10 * sweepBatchKeys}
		l := &loop{ctx: t.Context(), cfg: &Config{Logger: slog.New(slog.DiscardHandler)}, drive: DriveHandle{KV: kv}}
		began := time.Now()
		l.deleteRange(1)
		if kv.deleted != kv.keys || kv.steps > 2*kv.keys {
			t.Errorf("%d of %d keys were deleted, in %d steps", kv.deleted, kv.keys, kv.steps)
		}
		if time.Since(began) == 0 {
			t.Error("the sweep did not pause between batches")
		}
	})
}
