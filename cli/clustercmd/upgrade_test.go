package clustercmd

import (
	"bytes"
	"testing"
	"time"

	"holdfast/cli/display"
	"holdfast/cluster/operations"
	"holdfast/internal/testsupport/clitest"
)

func TestUpgradeStatusMatchesGolden(t *testing.T) {
	u := operations.Upgrade{
		Level: 3, Common: 3, Step: operations.StepReplace, Advice: "stop node2 (0.3.0+0123456789ab), start it with 0.4.0, and ask again before the next node", MayStop: true,
		Nodes: []operations.ProgramStatus{
			{Name: "node1", Storage: true, Alive: true, Version: "0.4.0", MinLevel: 3, MaxLevel: 4, Replaced: clitest.Time},
			{Name: "node2", Storage: true, Alive: true, Version: "0.3.0+0123456789ab", MinLevel: 2, MaxLevel: 3, Replaced: clitest.Time.Add(-90 * 24 * time.Hour)},
			{Name: "node3", Storage: true, Version: "0.4.0", MinLevel: 4, MaxLevel: 4},
		},
	}
	show := func(name string) {
		t.Helper()
		var b bytes.Buffer
		printUpgradeStatus(display.NewScreen(&b), &u)
		checkGolden(t, name, b.String())
	}
	show("admin-upgrade")
	u.MayStop, u.Wait = false, []string{"node node3 is unreachable: start it, or check its log and its network. The figures here do not include it"}
	show("admin-upgrade-wait")
}
