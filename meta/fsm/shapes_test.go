package fsm

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func testDrive(n int) id.Drive { return id.Drive(idFromName(fmt.Sprint("drive", n))) }

func testLocation(drive, node int) DriveLocation {
	return NewDriveLocation(testDrive(drive), id.Node{byte(node)}, fmt.Sprint("zone", node/2))
}

func (g *dataGroup) locate(drives []byte) kind.Kind {
	return kind.Kind(g.apply(&metapb.Command{Op: &metapb.Command_LocateDrives{LocateDrives: &metapb.LocateDrives{Drives: drives}}}).Kind)
}

// checkShapes compares the stored shapes with the data records.
func (g *dataGroup) checkShapes(locations map[id.Drive]DriveLocation) {
	g.t.Helper()
	a, err := getSchemeUsage(g.s)
	if err != nil || !a.ShapeIndex.GetCounted() {
		g.t.Fatalf("%v, %v", a, err)
	}
	got, want, drives := map[string]uint64{}, map[string]uint64{}, map[string][]DriveLocation{}
	for _, u := range a.SchemeUsage {
		for _, s := range u.Shapes {
			name := fmt.Sprint(u.K, s.PerNode, s.PerZone)
			got[name], drives[name] = got[name]+s.Count, append(drives[name], ShapeDrives(a.ShapeIndex, s)...)
		}
	}
	records, err := scanData(g.s, &metapb.ScanData{Limit: maxPage})
	if err != nil {
		g.t.Fatal(err)
	}
	descending := func(counts map[uint64]int) []int {
		return slices.SortedFunc(maps.Values(counts), func(a, b int) int { return b - a })
	}
	for _, rec := range records.Data {
		placed := slices.DeleteFunc(rec.Placement.Drives, isZeroDrive)
		nodes, zones := map[uint64]int{}, map[uint64]int{}
		for _, d := range placed {
			nodes[locations[id.Drive(d)].Node]++
			zones[locations[id.Drive(d)].Zone]++
		}
		name := fmt.Sprint(rec.Placement.Layout.K, descending(nodes), descending(zones))
		want[name]++
		for _, d := range placed {
			if !slices.Contains(drives[name], locations[id.Drive(d)]) {
				g.t.Fatalf("shape %s lacks drive %x", name, d)
			}
		}
	}
	if !maps.Equal(got, want) {
		g.t.Fatalf("the shapes are %v, want %v", got, want)
	}
}

// TestShapesMatchRecords changes records and locations at random. Records also reference drives that
// have not been located yet.
func TestShapesMatchRecords(t *testing.T) {
	const numDrives = 8
	rapid.Check(t, func(t *rapid.T) {
		g, locations := &dataGroup{t: t, s: NewMapStore()}, map[id.Drive]DriveLocation{}
		locate := func(drive int) {
			l := testLocation(drive, rapid.IntRange(0, 3).Draw(t, "node"))
			locations[l.Drive] = l
			g.locate(l.Append(nil))
		}
		onRandomDrives := func(p *metapb.Placement) *metapb.Placement {
			first := rapid.IntRange(0, numDrives-len(p.Drives)).Draw(t, "first drive")
			for i := range p.Drives {
				d := testDrive(first + i)
				p.Drives[i] = d[:]
			}
			return p
		}
		for d := range rapid.IntRange(0, numDrives).Draw(t, "located") {
			locate(d)
		}
		var ids [][]byte
		for range rapid.IntRange(0, 60).Draw(t, "steps") {
			k := rapid.Uint32Range(1, 4).Draw(t, "k")
			switch op := rapid.IntRange(0, 19).Draw(t, "op"); {
			case op < 4:
				g.count()
			case op < 10 || len(ids) == 0:
				ids = append(ids, g.put(fmt.Sprint(op), onRandomDrives(testPlacement(k, 0, 100))))
			case op < 12:
				data := rapid.SampledFrom(ids).Draw(t, "data")
				g.swap(data, onRandomDrives(testPlacement(k, g.reserve(data), 100)))
			case op < 19:
				data := rapid.SampledFrom(ids).Draw(t, "data")
				if p := g.record(data); p != nil {
					to := []id.Drive{{}, testDrive(0), testDrive(numDrives - 1)}[op%3]
					swap := &metapb.SwapDrives{DataId: data, Generation: p.Layout.Generation, Swaps: []*metapb.Swap{{From: p.Drives[0], To: to[:]}}}
					g.apply(&metapb.Command{Op: &metapb.Command_SwapDrives{SwapDrives: swap}})
				}
			default:
				locate(rapid.IntRange(0, numDrives-1).Draw(t, "drive"))
			}
		}
		for d := range numDrives {
			if _, ok := locations[testDrive(d)]; !ok {
				locate(d)
			}
		}
		if g.count(); !g.count() {
			t.Fatal("not counted after one command for the totals and one for the shapes")
		}
		g.checkTotals()
		g.checkShapes(locations)
	})
}

func TestRecountKeepsTotalsAndToleratesConcurrentChanges(t *testing.T) {
	g, locations := &dataGroup{t: t, s: NewMapStore()}, map[id.Drive]DriveLocation{}
	locate := func(drive, node int) {
		locations[testDrive(drive)] = testLocation(drive, node)
		g.locate(testLocation(drive, node).Append(nil))
	}
	for d := range 4 {
		locate(d, d)
	}
	g.count()
	g.count()
	for i := range countBatch + 200 {
		g.put(fmt.Sprint(i), testPlacement(2, 0, 100))
	}
	locate(1, 1) // unchanged
	locate(9, 1) // new
	g.checkShapes(locations)
	if locate(1, 0); g.count() {
		t.Fatal("one command has counted more than one batch")
	}
	for i := range 1000 { // replaces records on both sides of the cursor
		g.put(fmt.Sprint(i), testPlacement(3, 0, 100))
	}
	g.checkTotals()
	g.count()
	g.checkShapes(locations)
}

func TestLocateDrivesRejectsMalformedLocations(t *testing.T) {
	g := &dataGroup{t: t, s: NewMapStore()}
	for _, size := range []int{0, locationLen + 1, (MaxLocations + 1) * locationLen} {
		if got := g.locate(make([]byte, size)); got != kind.InvalidArgument {
			t.Errorf("%d bytes: got %v", size, got)
		}
	}
}

func TestShapesBeyondTheLimitAreNotCounted(t *testing.T) {
	var deltas []shapeDelta
	for i := range maxShapes + 1 {
		deltas = append(deltas, shapeDelta{perNode: []byte{byte(i)}, count: 1})
	}
	shapes := applyShapeDeltas(nil, deltas)
	deltas[maxShapes].count = -1
	if shapes = applyShapeDeltas(shapes, deltas[maxShapes:]); len(shapes) != maxShapes {
		t.Errorf("%d shapes, want %d", len(shapes), maxShapes)
	}
}
