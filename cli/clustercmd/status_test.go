package clustercmd

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/cli/display"
	"holdfast/cluster/jobs"
	"holdfast/cluster/operations"
	"holdfast/internal/health"
	"holdfast/internal/testsupport/clitest"
	"holdfast/internal/testsupport/healthtest"
)

var update = flag.Bool("update", false, "update the golden files in testdata")

// checkGolden compares got with testdata/<name>.golden. With -update, it rewrites the file first.
func checkGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil || got != string(want) {
		t.Errorf("%s: %v\n--- got\n%s--- want\n%s", name, err, got, want)
	}
}

// degradedStatus returns clitest.HealthyStatus with several problems added, including an unreachable node
// and draining drives.
func degradedStatus() *operations.Status {
	s := clitest.HealthyStatus()
	s.Redundancy = operations.Redundancy{AwaitingRepair: 1_234, OfflineDrives: 2, OfflineShards: 24_000, LostDrives: 1,
		MayFail: operations.MayFail{Drives: operations.Tolerance{Reads: 1, Writes: 0}, Nodes: &operations.Tolerance{Reads: 0, Writes: 0}, Zones: &operations.Tolerance{Reads: -1, Writes: -1}}}
	s.Nodes[3].Alive, s.Nodes[3].Responded, s.Nodes[3].Since, s.Nodes[3].Version = false, false, clitest.Time.Add(-95*time.Second), ""
	for i := 6; i < 8; i++ {
		s.Drives[i].Alive, s.Drives[i].Since = false, clitest.Time.Add(-95*time.Second)
		s.Repair.Waiting = append(s.Repair.Waiting, operations.OfflineDrive{Drive: s.Drives[i].ID, Node: "node4", Path: s.Drives[i].Path, Since: clitest.Time.Add(-95 * time.Second), GivenUp: clitest.Time.Add(805 * time.Second), Shards: 12_000})
	}
	s.Repair.Lost = []operations.LostDrive{{Drive: "ffff0000", Node: "node2", Path: "/mnt/x"}, {Drive: "eeee0000", Node: "node2", Path: "/mnt/y", Removed: true}}
	s.Repair.Queued, s.Repair.Failed, s.Repair.FullRedundancy = 1_234, 1, false
	s.Repair.LeftBytes, s.Repair.BytesPerSecond, s.Repair.EtaSeconds, s.Repair.LimitPerNode = 6<<30, 64<<20, 96, 100<<20
	d := &s.Drives[1]
	d.State, d.ShardsLeft, d.BytesLeft, d.ReplicasLeft = operations.StateDraining, new(int64(3_210)), new(int64(7<<30)), new(int64(2))
	s.Drives[2].State = operations.StateDraining
	s.Drives[3].Out, s.Drives[3].Reason = true, "input/output error"
	s.Drives[4].ReadOnly = true
	s.Drives[5].State = operations.StateRetired
	s.Rebalance.LeftShards, s.Rebalance.LeftBytes, s.Rebalance.MovedShards, s.Rebalance.MovedBytes, s.Rebalance.LeastBytes = 3_210, 7<<30, 1_000, 2<<30, 9<<30
	s.Rebalance.LeftReplicas, s.Rebalance.BytesPerSecond, s.Rebalance.EtaSeconds, s.Rebalance.WaitingShards, s.Rebalance.Surveyed = 2, 128<<20, 56, 10, false
	s.Scrub.Running, s.Scrub.Done, s.Scrub.Total, s.Scrub.Damaged = true, 6_000, 24_000, 3
	s.Scrub.Nodes[0].Running, s.Scrub.Nodes[0].Began, s.Scrub.Nodes[0].Done, s.Scrub.Nodes[0].Damaged = true, clitest.Time.Add(-time.Minute), 6_000, 3
	s.Scrub.Nodes[1].Last = time.Time{}
	s.Groups[4].Healthy, s.Groups[4].Trouble = 4, []string{"the replica on drive 41000000 (node4:/mnt/b) is not responding"}
	s.Groups[5].Leader, s.Groups[5].LeaderNode, s.Groups[5].Healthy, s.Groups[5].Trouble = "", "", 0, []string{"no leader"}
	var l health.List
	l.Add(health.PlacementLimited, health.Subject{}, "Add nodes, or more drives to the other nodes", "losing node node1 would stop writes, but not reads: it has 3 of 8 shards")
	l.Add(health.GroupDegraded, health.Subject{}, "", "metadata group 5: no leader")
	l.Add(health.NodeUnreachable, health.Subject{Node: s.Nodes[3].ID}, "Start it", "node node4 is unreachable")
	l.Add(health.NodeOverloaded, health.Subject{Node: s.Nodes[1].ID}, "", "node node2 is overloaded")
	s.Problems = l.Linked()
	return s
}

func renderStatus(t *testing.T, print func(*display.Screen, *operations.Status), s *operations.Status) string {
	t.Helper()
	var b bytes.Buffer
	print(display.NewScreen(&b), s)
	return b.String()
}

func TestStatusOutputMatchesGolden(t *testing.T) {
	status := func(l statusOptions) func(*display.Screen, *operations.Status) {
		return func(w *display.Screen, s *operations.Status) { printStatus(w, s, l) }
	}
	checkGolden(t, "admin-status", renderStatus(t, status(statusOptions{}), clitest.HealthyStatus()))
	checkGolden(t, "admin-status-trouble", renderStatus(t, status(statusOptions{all: true, groups: true}), degradedStatus()))
	checkGolden(t, "admin-rebalance", renderStatus(t, printRebalance, clitest.HealthyStatus()))
	checkGolden(t, "admin-rebalance-busy", renderStatus(t, printRebalance, degradedStatus()))
	checkGolden(t, "admin-repair", renderStatus(t, printRepair, clitest.HealthyStatus()))
	checkGolden(t, "admin-repair-busy", renderStatus(t, printRepair, degradedStatus()))
	checkGolden(t, "admin-scrub", renderStatus(t, printScrub, clitest.HealthyStatus()))
	checkGolden(t, "admin-scrub-busy", renderStatus(t, printScrub, degradedStatus()))
}

func TestTableRowsMatchHeaders(t *testing.T) {
	for _, s := range []*operations.Status{clitest.HealthyStatus(), degradedStatus()} {
		for _, tab := range []*display.Table{nodeTable(s, statusOptions{all: true}), driveTable(s, statusOptions{all: true}), groupTable(s)} {
			for _, row := range tab.Rows {
				if len(row) != len(tab.Headers) {
					t.Errorf("row %v does not match the headers %v", row, tab.Headers)
				}
			}
		}
	}
}

func TestStatusMarksALowerBound(t *testing.T) {
	for _, lowerBound := range []bool{false, true} {
		s := clitest.HealthyStatus()
		s.Redundancy.LowerBound = lowerBound
		if out := renderStatus(t, printHealthSummary, s); strings.Contains(out, "lower bound") != lowerBound {
			t.Errorf("lower bound %v:\n%s", lowerBound, out)
		}
	}
}

func TestFormatTolerance(t *testing.T) {
	for _, c := range []struct {
		r, w int
		want string
	}{
		{1, 1, "loss of any 1 node"}, {2, 1, "loss of any 2 nodes for reads, any 1 for writes"}, {1, 0, "loss of any 1 node for reads, none for writes"},
		{0, 0, "no node failure: losing one stops reads or writes"}, {-1, -1, "no node failure: reads and writes may already fail"},
		{2, -1, "loss of any 2 nodes for reads; writes already fail"}, {0, -1, "no node failure: writes already fail"},
		{-1, 2, "no node failure: some data may already be unreadable"}, {0, 1, "no node failure: losing one stops reads"}, {2, 4, "loss of any 2 nodes"},
	} {
		if got := formatTolerance("node", operations.Tolerance{Reads: c.r, Writes: c.w}); got != c.want {
			t.Errorf("%d, %d: %s", c.r, c.w, got)
		}
	}
}

// TestDrainProgressReportsBlockers checks that the progress message explains when a drain is
// waiting for an unresponsive node or for free space.
func TestDrainProgressReportsBlockers(t *testing.T) {
	for name, c := range map[string]struct {
		left, waiting, all int64
		silent             bool
		want               string
	}{
		"unresponsive node": {left: -1, silent: true, want: "the remaining amount is unknown while node4 is not responding"},
		"full drives":       {left: 100, waiting: 40, all: 100, want: "40 of the shards cannot move: bring offline drives back, add drives"},
		"blocked shards may all be on other drives":  {left: 100, waiting: 40, all: 140, want: "1 metadata replica to move"},
		"some blocked shards may be on other drives": {left: 100, waiting: 50, all: 140, want: "10 of the shards cannot move"},
	} {
		s := clitest.DrainingStatusFunc(1, c.left)(1)
		s.Nodes[3].Responded = !c.silent
		s.Rebalance.WaitingShards, s.Rebalance.LeftShards = c.waiting, c.all
		d := &drainTracker{kind: "drive", id: s.Drives[1].ID}
		if text, done, err := d.update(s); err != nil || done || !strings.Contains(text, c.want) || strings.Contains(text, "no drive") != strings.Contains(c.want, "no drive") {
			t.Errorf("%s: %q, %v, %v", name, text, done, err)
		}
	}
}

func TestStatusPrintsEveryProblemWithItsCode(t *testing.T) {
	var l health.List
	for _, code := range healthtest.Codes(t) {
		l.Add(health.Code(code), health.Subject{}, "Remedy", "message\x1b")
	}
	var text strings.Builder
	printProblems(&text, l.Linked())
	for _, p := range l {
		if strings.Count(text.String(), "- ["+string(p.Code)+`] message\u001b. Remedy`) != 1 {
			t.Fatalf("%s is missing from:\n%s", p.Code, &text)
		}
	}
}

func TestJobsOutputMatchesGolden(t *testing.T) {
	var text strings.Builder
	printJobs(display.NewScreen(&text), []jobs.Status{
		{Name: "growth", State: jobs.Idle, LastSuccess: clitest.Time},
		{Name: "lifecycle", State: jobs.Failing, Done: 1200, Unit: "version", LastError: "bucket logs: no leader\x1b"},
		{Name: "scrub", State: jobs.Running, Done: 6000, Total: 24000, Unit: "shard", SecondsLeft: 180},
	})
	checkGolden(t, "admin-jobs", text.String())
}
