package fsm

import (
	"math"
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func TestSetSchemeIsConditionalAndKeepsTheClusterRecord(t *testing.T) {
	l := newLevelFixture(t)
	set := func(k, m uint32, ifVersion uint64) *metapb.Result {
		return l.apply(&metapb.Command{Op: &metapb.Command_SetScheme{SetScheme: &metapb.SetScheme{K: k, M: m, IfVersion: ifVersion}}})
	}
	version := l.setLevel(1, 4).LayoutVersion
	for _, s := range [][2]uint32{{0, 2}, {maxShards, 1}, {1, math.MaxUint32}, {math.MaxUint32, 2}} {
		wantKind(t, "an invalid scheme", set(s[0], s[1], 0), kind.InvalidArgument, "out of range")
	}
	wantKind(t, "a stale layout", set(4, 2, version-1), kind.Conflict, "layout has changed")
	if r := set(4, 2, version); r.Kind != 0 || r.LayoutVersion <= version {
		t.Fatalf("result = %v, want a layout version after %d", r, version)
	}
	c, err := loadCluster(l.s)
	if err != nil || c.K != 4 || c.M != 2 || c.SchemeSetMs != int64(1000*l.index) || c.Level != 4 || len(c.Id) == 0 {
		t.Errorf("cluster record = %v, %v", c, err)
	}
}
