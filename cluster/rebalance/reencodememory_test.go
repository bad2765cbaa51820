package rebalance

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"runtime"
	"testing"

	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/metapb"
)

// generatedGroup makes up its data records on demand, so that it takes no memory itself.
type generatedGroup struct {
	shardmove.Metadata
	placement     *metapb.Placement
	next, records uint64
	beforePage    func(served uint64)
}

func (g *generatedGroup) Query(_ context.Context, _ uint32, q *metapb.Query) (*metapb.Answer, error) {
	a := &metapb.Answer{}
	if q.GetScanData() == nil {
		return a, nil
	}
	g.beforePage(g.next)
	for ; len(a.Data) < shardmove.PageSize && g.next < g.records; g.next++ {
		a.Data = append(a.Data, &metapb.DataRecord{DataId: binary.BigEndian.AppendUint64([]byte{0, 0, 0, 1, 0, 0, 0, 0}, g.next), Placement: g.placement})
	}
	a.Truncated = g.next < g.records
	return a, nil
}

func (g *generatedGroup) Apply(_ context.Context, _ uint32, cmd *metapb.Command) (*metapb.Result, error) {
	res := &metapb.Result{}
	for range cmd.GetReserveGenerations().GetDataIds() {
		res.Generations = append(res.Generations, 1)
	}
	return res, nil
}

// zeroShards stores nothing, and returns zeros.
type zeroShards struct{ Shards }

func (zeroShards) GetVerified(_ context.Context, ref fanout.Ref, sink func([]byte) error) error {
	return sink(bytes.Repeat([]byte{0}, int(ref.Layout.Length)))
}

func (zeroShards) Put(_ context.Context, spec fanout.PutSpec, src io.Reader) ([]id.Drive, error) {
	_, err := io.CopyN(io.Discard, src, spec.Length)
	return spec.Drives, err
}

func TestReencodingMemoryIsIndependentOfRecords(t *testing.T) {
	slowtest.Integration(t)
	const early, late = 20 * shardmove.PageSize, 400 * shardmove.PageSize
	w := newTestEnv(t, scheme42, 5, 2)
	p := &metapb.Placement{Layout: &metapb.Layout{K: 4, M: 2, BlockLen: 100, Length: 100}}
	for _, d := range w.driveIDs()[:6] {
		p.Drives = append(p.Drives, d[:])
	}
	heap := map[uint64]int64{}
	cfg := w.config()
	cfg.Shards, cfg.recordsPerSecond = zeroShards{}, 1<<30
	cfg.Metadata = &generatedGroup{Metadata: cfg.Metadata, placement: p, records: late + 1, beforePage: func(served uint64) {
		if served == early || served == late {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			heap[served] = int64(m.HeapAlloc)
		}
	}}
	w.setScheme(scheme63)
	r, err := New(cfg)
	must(t, err)
	pass := newPass(r, 1)
	if err := pass.run(t.Context()); err != nil || pass.done != late+1 {
		t.Fatalf("%d re-encoded, %v", pass.done, err)
	}
	t.Logf("heap after %d records: %d bytes; after %d: %d bytes", early, heap[early], late, heap[late])
	if grown := heap[late] - heap[early]; grown > (late-early)*id.Size {
		t.Errorf("the heap grew by %d bytes, which is more than one ID per record", grown)
	}
}
