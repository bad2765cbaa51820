package fsm

import (
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func keyFenceKey(bucket []byte) []byte { return tableKey(tableKeyFence, bucket) }

func (a *applier) loadKeyFence() (uint64, error) {
	return loadMark(a.s, keyFenceKey(a.cmd.Bucket), "key fence")
}

// fenceKeys raises the bucket's key fence. It rejects a closed bucket, because the record would
// outlive the bucket.
func (a *applier) fenceKeys(c *metapb.FenceKeys) (*metapb.Result, error) {
	if err := a.checkBucketOpen(); err != nil {
		return nil, err
	}
	fence, err := a.loadKeyFence()
	if err == nil && c.Revision > fence {
		err = a.s.Set(keyFenceKey(a.cmd.Bucket), numberedMark(c.Revision))
	}
	return &metapb.Result{}, err
}

// checkKeyFence returns the result that rejects the command if env is an SSE-C envelope that was
// admitted under a revision below the bucket's key fence. Otherwise it returns nil.
func (a *applier) checkKeyFence(env *metapb.Envelope) (*metapb.Result, error) {
	if env == nil || env.Method != 0 {
		return nil, nil
	}
	fence, err := a.loadKeyFence()
	if err != nil || a.cmd.KeyRevision >= fence {
		return nil, err
	}
	return &metapb.Result{Kind: uint32(kind.Conflict), Message: "the bucket's registered keys may have changed", KeyFence: fence}, nil
}
