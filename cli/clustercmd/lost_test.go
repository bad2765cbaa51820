package clustercmd

import (
	"testing"

	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/object"
)

func TestLostGiveUpExitStatus(t *testing.T) {
	for _, c := range []struct{ giveUp, away, fails bool }{{true, false, false}, {true, true, true}, {false, false, true}} {
		s := &session.Session{CLI: &session.CLI{}}
		s.JSON = true // suppress the summary
		if err := summarizeLostVersions(s, []object.LostVersion{{}, {Away: c.away}}, c.giveUp); (err != nil) != c.fails {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestStatusOmitsUnknownShardCount(t *testing.T) {
	s := &operations.Status{Redundancy: operations.Redundancy{OfflineDrives: 2}}
	if got, want := formatRedundancy(s), "NOT full: 2 drives offline"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
