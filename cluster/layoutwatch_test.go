package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/metatest"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Both histories have used the same layout version for different drives.
func TestLayoutFollowsAnotherHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withDrive := func(path string) *metatest.Groups {
			g, name := metatest.New(1), driveID(path)
			put := &metapb.PutDrive{Drive: &metapb.Drive{Id: name[:], Path: path}}
			if _, err := g.Apply(t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: put}}); err != nil {
				t.Fatal(err)
			}
			return g
		}
		g, layouts := withDrive("losing"), make(chan *metapb.ClusterLayout, 100)
		go new(Directory).watchLayout(t.Context(), g, layouts)
		<-layouts
		g.SwitchHistory(withDrive("winning"))
		time.Sleep(10 * watchInterval)
		if n := len(layouts); n != 1 || (<-layouts).Drives[0].Path != "winning" {
			t.Errorf("received %d more layouts, want one with the drive of the winning history", n)
		}
		g.ForkTerm(withDrive("forked"))
		time.Sleep(100 * watchInterval)
		if n := len(layouts); n != 1 || (<-layouts).Drives[0].Path != "forked" {
			t.Errorf("received %d more layouts, want one with the drive of the forked term", n)
		}
	})
}
