package replica

import (
	"context"
	"fmt"
	"time"

	"holdfast/meta/backup"
	"holdfast/meta/raftstate"
)

// Export passes a snapshot of a group to write, which must fill in the header's cluster ID. The
// snapshot includes every command that was committed before the call. Export returns ErrNotLeader
// unless a local replica leads the group, but continues if the leader changes afterward.
//
// The replica's drive cannot be closed until write returns, so write must return as soon as its
// context is done.
func (h *Host) Export(ctx context.Context, group uint32, write func(context.Context, backup.Header, func() ([]byte, error)) error) error {
	started := time.Now()
	lead, err := h.confirmLeadership(ctx, group)
	if err != nil {
		return err
	}
	l := lead.l
	if !l.enter() {
		return ErrClosed
	}
	defer l.leave()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.ctx, func() { cancel(ErrClosed) })()
	txn := l.drive.KV.Begin(false)
	defer txn.Discard()
	st, err := raftstate.Load(txn, group)
	if err != nil {
		return err
	}
	if st == nil || st.RaftID != lead.r.id || l.runningReplica(group) != lead.r {
		return fmt.Errorf("replica: group %d has no state on drive %s", group, l.drive.ID)
	}
	prefix := raftstate.RangePrefix(st.RangeID)
	it := txn.Iterate(prefix)
	defer it.Close()
	it.Seek(prefix)
	var w raftstate.ChunkWriter
	header := backup.Header{Group: group, Time: started, Index: st.Applied.Index, Term: st.Applied.Term, Config: st.Config.Encode()}
	return write(ctx, header, func() ([]byte, error) {
		if err := context.Cause(ctx); err != nil {
			return nil, err
		}
		return w.Next(it, txn, l.cfg.ChunkBytes)
	})
}
