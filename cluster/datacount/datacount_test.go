package datacount

import (
	"context"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/metatest"
	"holdfast/proto/metapb"
)

// fixture is a group with one object on two drives. It counts the requests of the job.
type fixture struct {
	*metatest.Groups
	view              cluster.View
	term              uint64
	queries, commands int
}

func (f *fixture) View() *cluster.View                       { return &f.view }
func (f *fixture) LeaderState(uint32) (term, applied uint64) { return f.term, 0 }

type countingMetadata struct{ *fixture }

func (countingMetadata) Groups() uint32 { return 1 }

func (m countingMetadata) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	m.queries++
	return m.fixture.Query(ctx, group, q)
}

func (m countingMetadata) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	m.commands++
	return m.fixture.Apply(ctx, group, cmd)
}

func TestJobFollowsLevelAndLayout(t *testing.T) {
	a, b, data, name := id.Drive{1}, id.Drive{2}, id.Data{0, 0, 0, 1, 7}, []byte("0123456789abcdef")
	f := &fixture{Groups: metatest.New(1), term: 1, view: cluster.View{Drives: []cluster.DriveView{{ID: a, Node: id.Node{1}}, {ID: b, Node: id.Node{2}}}}}
	p := &metapb.Placement{Layout: &metapb.Layout{K: 1, M: 1, BlockLen: 4096, Length: 1}, Drives: [][]byte{a[:], b[:]}}
	put := &metapb.PutVersion{Manifest: &metapb.Manifest{VersionId: name, Size: 1, Parts: []*metapb.Part{{Number: 1, Size: 1, DataId: data[:], Placement: p}}}}
	if _, err := f.Apply(t.Context(), 1, &metapb.Command{Bucket: name, Key: "k", Op: &metapb.Command_PutVersion{PutVersion: put}}); err != nil {
		t.Fatal(err)
	}
	step := Job(countingMetadata{f}, f, f, time.Now).Start(1).Step
	for _, c := range []struct {
		name              string
		change            func()
		queries, commands int
		counted           bool
		zones             int // in the object's shape; 0 if the shapes are incomplete
	}{
		{"an old level", func() { f.view.Level, f.view.Version = release.Writers, 1 }, 0, 0, false, 0},
		{"scheme changes", func() { f.view.Level, f.view.Version = release.SchemeChanges, 2 }, 1, 1, true, 0},
		{"shapes", func() { f.view.Level, f.view.Version = release.Shapes, 3 }, 1, 2, true, 1},
		{"no change", func() {}, 0, 0, true, 1},
		{"a new term", func() { f.term++ }, 1, 0, true, 1},
		{"a new zone", func() { f.view.Drives[1].Zone, f.view.Version = "b", 4 }, 1, 2, true, 2},
	} {
		f.queries, f.commands = 0, 0
		c.change()
		for range 3 {
			if err := step(t.Context()); err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
		}
		u, err := shardmove.QuerySchemeUsage(t.Context(), f.Groups)
		if err != nil {
			t.Fatal(err)
		}
		zones := 0
		if u.Shaped {
			zones = len(u.Shapes[0].PerZone)
		}
		if f.queries != c.queries || f.commands != c.commands || u.Counted != c.counted || zones != c.zones {
			t.Errorf("%s: %d queries, %d commands, usage %+v", c.name, f.queries, f.commands, u)
		}
	}
}
