package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/internal/quantity"
)

func newRepairCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("repair", "Monitor repairs and configure when they start",
		`The cluster rebuilds corrupt or missing shards immediately. If a drive is unreachable, the cluster
waits first, because its node may only be restarting. After that delay, it marks the drive as lost
and rebuilds its data on other drives.`,
		`  holdfast admin repair status --watch
  holdfast admin repair rate 50MiB
  holdfast admin repair after 30m`,
		newTaskStatusCmd(cli, "repair", "Show repair progress and unreachable drives", printRepair), newRepairRateCmd(cli), cli.Command(&cobra.Command{
			Use:   "after DURATION",
			Short: "Set how long a drive can be unreachable before its data is rebuilt",
			Long: `Sets how long a drive can be unreachable before its data is rebuilt on other drives, for example 30m
or 2h. The setting applies to the whole cluster. Use "default" to return to each node's
--repair-after setting. Increase the delay before planned maintenance.`,
			Example: `  holdfast admin repair after 2h
  holdfast admin repair after default`,
		}, func(ctx context.Context, s *session.Session, args []string) error {
			var d time.Duration
			if !strings.EqualFold(args[0], "default") {
				var err error
				if d, err = quantity.ParseDuration(args[0]); err != nil {
					return err
				}
				if d < time.Second {
					return fmt.Errorf("duration must be at least 1s, got %s", args[0])
				}
			}
			return session.Report(ctx, s, admin.SetRepairAfter, admin.RepairDelay{Seconds: int64(d / time.Second)}, formatSettings)
		}))
}

func newRepairRateCmd(cli *session.CLI) *cobra.Command {
	return newRateCmd(cli, "repair", "50MiB", admin.SetRepairRate, formatSettings,
		"Limit the rate at which each node rebuilds data",
		`Sets the maximum number of bytes per second that each node rebuilds, for example 50MiB. For each
byte, the node reads one byte from every surviving shard. Use "default" to remove the limit. Takes
effect immediately. A lower rate extends the time during which redundancy is reduced.`)
}

func formatRepairLimit(bytesPerSecond int64) string {
	if bytesPerSecond == 0 {
		return "none"
	}
	return display.Rate(bytesPerSecond) + " per node"
}

func printRepair(w *display.Screen, s *operations.Status) {
	r := &s.Repair
	w.PrintField("Redundancy", formatRedundancy(s))
	queued := display.Plural(r.Queued, "object")
	if r.LeftBytes > 0 {
		queued += " (" + display.Bytes(r.LeftBytes) + " of shards)"
	}
	if r.EtaSeconds > 0 {
		queued += fmt.Sprintf(", %s, about %s left", display.Rate(r.BytesPerSecond), display.Duration(time.Duration(r.EtaSeconds)*time.Second))
	}
	w.PrintField("To repair", queued)
	rebuilt := fmt.Sprintf("%s (%s) since the nodes started", display.Plural(r.Rebuilt, "shard"), display.Bytes(r.RebuiltBytes))
	if r.Failed > 0 {
		rebuilt += "; " + display.Plural(r.Failed, "failure") + ", retrying"
	}
	w.PrintField("Rebuilt", rebuilt)
	w.PrintField("Rate limit", formatRepairLimit(r.LimitPerNode))
	w.PrintField("Deleted", fmt.Sprintf("%s removed from the drives, %s waiting; %s removed",
		display.Plural(r.Reclaimed, "object"), display.Count(r.Garbage), display.Plural(r.Orphans, "orphan shard")))
	w.PrintField("Wait", display.Duration(time.Duration(r.AfterSeconds)*time.Second)+" until the data of an unreachable drive is rebuilt")
	if len(r.Waiting) > 0 {
		fmt.Fprintf(w, "\nUnreachable drives\n")
		t := display.NewTable("DRIVE", "NODE", "PATH", "UNREACHABLE FOR", "REBUILD IN", ">SHARDS")
		for _, d := range r.Waiting {
			begins := display.Duration(d.GivenUp.Sub(s.At))
			if d.NoSpace {
				begins = "not enough space"
			} else if d.TooFewDrives {
				begins = "too few drives"
			}
			shards := "-" // the drive has not reported a shard count since the node started
			if d.Shards > 0 {
				shards = display.Count(d.Shards)
			}
			t.AddRow(display.ShortID(d.Drive), display.OrDash(d.Node), display.OrDash(d.Path), display.Duration(s.At.Sub(d.Since)), begins, shards)
		}
		t.Print(w)
	}
	if len(r.Lost) == 0 {
		return
	}
	fmt.Fprintf(w, "\nLost drives being rebuilt\n")
	t := display.NewTable("DRIVE", "NODE", "PATH", "REASON")
	for _, d := range r.Lost {
		reason := "unreachable for too long, or replaced"
		if d.Removed {
			reason = "removed by an operator"
		}
		t.AddRow(display.ShortID(d.Drive), display.OrDash(d.Node), display.OrDash(d.Path), reason)
	}
	t.Print(w)
}
