package fsm

import (
	"fmt"
	"maps"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// dataGroup is group 1 with helpers for commands on data records.
type dataGroup struct {
	t     rapid.TB
	s     *MapStore
	index uint64
}

func (g *dataGroup) apply(cmd *metapb.Command) *metapb.Result {
	g.t.Helper()
	g.index++
	cmd.NowMs, cmd.Bucket = 1000, testBucket
	res, err := Apply(g.s, 1, g.index, cmd)
	if err != nil {
		g.t.Fatal(err)
	}
	return res
}

func testPlacement(k, generation uint32, length uint64) *metapb.Placement {
	p := &metapb.Placement{Layout: &metapb.Layout{K: k, M: 1, BlockLen: 1, Length: length, Generation: generation}}
	for i := range k + 1 {
		p.Drives = append(p.Drives, idFromName(fmt.Sprint("drive", i)))
	}
	return p
}

func (g *dataGroup) put(key string, p *metapb.Placement) (dataID []byte) {
	name := fmt.Sprint(g.index, "/", key)
	dataID = dataIDFromName(1, name)
	res := g.apply(&metapb.Command{Key: key, Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: &metapb.Manifest{
		VersionId: idFromName(name), Size: p.Layout.Length, Etag: "e", Parts: []*metapb.Part{{Number: 1, Size: p.Layout.Length, DataId: dataID, Etag: "e", Placement: p}}}}}})
	if res.Kind != 0 {
		g.t.Fatal(res)
	}
	return dataID
}

func (g *dataGroup) reserve(dataID []byte) uint32 {
	return g.apply(&metapb.Command{Op: &metapb.Command_ReserveGenerations{ReserveGenerations: &metapb.ReserveGenerations{DataIds: [][]byte{dataID}}}}).Generations[0]
}

func (g *dataGroup) swap(dataID []byte, p *metapb.Placement) kind.Kind {
	return kind.Kind(g.apply(&metapb.Command{Op: &metapb.Command_SwapLayout{SwapLayout: &metapb.SwapLayout{DataId: dataID, Placement: p}}}).Kind)
}

func (g *dataGroup) count() (done bool) {
	return g.apply(&metapb.Command{Op: &metapb.Command_CountData{CountData: &metapb.CountData{}}}).Counted
}

func (g *dataGroup) record(dataID []byte) *metapb.Placement {
	p, err := loadPlacement(g.s, dataID)
	if err != nil {
		g.t.Fatal(err)
	}
	return p
}

// checkTotals compares the stored totals with the data records.
func (g *dataGroup) checkTotals() {
	g.t.Helper()
	type class struct{ k, size uint32 }
	type total struct{ count, bytes uint64 }
	a, err := getSchemeUsage(g.s)
	if err != nil || !a.Counted {
		g.t.Fatalf("%v, %v", a, err)
	}
	got, first, want := map[class]total{}, map[class]string{}, map[class]total{}
	for _, u := range a.SchemeUsage {
		got[class{u.K, u.SizeClass}], first[class{u.K, u.SizeClass}] = total{u.Count, u.Bytes}, string(u.FirstDataId)
	}
	records, err := scanData(g.s, &metapb.ScanData{Limit: maxPage})
	if err != nil {
		g.t.Fatal(err)
	}
	for _, rec := range records.Data {
		l := rec.Placement.Layout
		c := class{l.K, uint32(erasure.SizeClass(int64(l.Length)))}
		want[c] = total{want[c].count + 1, want[c].bytes + l.Length}
		if string(rec.DataId) < first[c] {
			g.t.Fatalf("data %x precedes the first of its class", rec.DataId)
		}
	}
	if !maps.Equal(got, want) {
		g.t.Fatalf("the totals are %v, want %v", got, want)
	}
}

func TestSwapLayoutAcceptsOnlyTheReservedGeneration(t *testing.T) {
	g := &dataGroup{t: t, s: NewMapStore()}
	old := testPlacement(2, 0, 100)
	data := g.put("k", old)
	g.apply(&metapb.Command{Op: &metapb.Command_QueueRepair{QueueRepair: &metapb.QueueRepair{DataIds: [][]byte{data}}}})
	abandoned, reserved := g.reserve(data), g.reserve(data)
	incomplete, shared := testPlacement(3, reserved, 100), testPlacement(3, reserved, 100)
	incomplete.Drives[1], shared.Drives[1] = nil, shared.Drives[0]
	for _, c := range []struct {
		name string
		p    *metapb.Placement
		want kind.Kind
	}{
		{"earlier attempt", testPlacement(3, abandoned, 100), kind.Conflict},
		{"no reservation", testPlacement(3, reserved+1, 100), kind.Conflict},
		{"no generation", testPlacement(3, 0, 100), kind.InvalidArgument},
		{"other length", testPlacement(3, reserved, 99), kind.InvalidArgument},
		{"missing shard", incomplete, kind.InvalidArgument},
		{"two shards on a drive", shared, kind.InvalidArgument},
		{"no placement", nil, kind.InvalidArgument},
		{"reserved", testPlacement(3, reserved, 100), 0},
		{"retry", testPlacement(3, reserved, 100), 0},
		{"other geometry", testPlacement(4, reserved, 100), kind.Conflict},
	} {
		if got := g.swap(data, c.p); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
	if p := g.record(data); p.Layout.K != 3 || p.Refs != 1 {
		t.Errorf("the record is %v", p)
	}
	if queue, err := scanRepair(g.s, &metapb.ScanRepair{}); err != nil || len(queue.Data) > 0 {
		t.Errorf("the repair of the old shards is still queued: %v", err)
	}
	g.put("k", old) // deletes the data
	garbage, err := scanGarbage(g.s, &metapb.ScanGarbage{})
	if err != nil || len(garbage.Data) != 2 || garbage.Data[0].Placement.Layout.K != 3 || !proto.Equal(garbage.Data[1].Placement, old) {
		t.Errorf("want both generations on the garbage list, got %v, %v", garbage, err)
	}
	if generation, got := g.reserve(data), g.swap(data, testPlacement(3, reserved, 100)); generation != 0 || got != kind.NotFound {
		t.Errorf("deleted data: generation %d, %v", generation, got)
	}
}

func TestGenerationsWrapAroundThoseInUse(t *testing.T) {
	g := &dataGroup{t: t, s: NewMapStore()}
	data := g.put("k", testPlacement(2, 0, 100))
	g.swap(data, testPlacement(3, g.reserve(data), 100))
	g.swap(data, testPlacement(4, g.reserve(data), 100))
	p := g.record(data)
	p.ReservedGeneration = id.MaxGeneration
	if err := saveRecord(g.s, dataKey(data), p); err != nil {
		t.Fatal(err)
	}
	if got := g.reserve(data); got != 3 {
		t.Errorf("got generation %d, want 3: 1 is garbage and 2 is current", got)
	}
}

func TestSchemeUsageMatchesRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := &dataGroup{t: t, s: NewMapStore()}
		var ids [][]byte
		for range rapid.IntRange(0, 40).Draw(t, "steps") {
			k := rapid.Uint32Range(1, 3).Draw(t, "k")
			switch op := rapid.IntRange(0, 9).Draw(t, "op"); {
			case op == 0:
				g.count()
			case op < 6 || len(ids) == 0:
				ids = append(ids, g.put(fmt.Sprint(op), testPlacement(k, 0, rapid.Uint64Range(1, 200_000).Draw(t, "length"))))
			default:
				data := rapid.SampledFrom(ids).Draw(t, "data")
				g.swap(data, testPlacement(k, g.reserve(data), g.record(data).GetLayout().GetLength()))
			}
		}
		g.count()
		g.checkTotals()
	})
}

func TestCountDataToleratesConcurrentChanges(t *testing.T) {
	g := &dataGroup{t: t, s: NewMapStore()}
	for i := range countBatch + 200 {
		g.put(fmt.Sprint(i), testPlacement(2, 0, 100))
	}
	if g.count() {
		t.Fatal("one command has counted more than one batch")
	}
	for i := range 1000 { // replaces records on both sides of the cursor
		g.put(fmt.Sprint(i), testPlacement(3, 0, 100))
	}
	g.count()
	g.checkTotals()
}
