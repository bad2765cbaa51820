package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
)

func newRebalanceCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("rebalance", "Monitor, pause and throttle data movement between drives",
		`The cluster moves data when drives are added or drained. It moves as little as possible, and you can
limit the rate. The limit also applies to re-encoding after a scheme change, but not to repairs.`,
		`  holdfast admin rebalance status --watch
  holdfast admin rebalance rate 200MiB
  holdfast admin rebalance pause`,
		newTaskStatusCmd(cli, "rebalance", "Show the progress of data movement", printRebalance),
		newSettingCmd(cli, "pause", "Pause data movement", "rebalance pause", admin.PauseRebalance, formatSettings,
			"Pauses the movement of shards and metadata replicas on all nodes until you run\n\"holdfast admin rebalance resume\". Drains and re-encoding are also paused.\nRepairs continue."),
		newSettingCmd(cli, "resume", "Resume data movement", "rebalance resume", admin.ResumeRebalance, formatSettings,
			"Resumes data movement from where it was paused."),
		newRebalanceRateCmd(cli))
}

// newTaskStatusCmd returns the "status" subcommand for a background task (rebalance, repair or
// scrub). The subcommand prints its output with printFn and supports --watch.
func newTaskStatusCmd(cli *session.CLI, task, short string, printFn func(*display.Screen, *operations.Status)) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "status",
		Short:   short,
		Long:    short + ".\nShows totals for all nodes that respond. With --json, prints the full cluster status.",
		Example: "  holdfast admin " + task + " status\n  holdfast admin " + task + " status --watch\n  holdfast admin " + task + " status --json | jq ." + task,
	}
	watch := cmdline.Bool(cmd, "watch", "refresh the output until you press Ctrl-C")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		return showStatus(ctx, s, *watch, printFn)
	})
}

// settingsFormat describes the settings that a command prints after a change.
type settingsFormat func(operations.Settings) string

// newSettingCmd returns a command that takes no arguments and changes a cluster setting.
func newSettingCmd(cli *session.CLI, use, short, example string, e admin.Endpoint[admin.None, operations.Settings], format settingsFormat, long string) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: use, Short: short, Long: long, Example: "  holdfast admin " + example,
	}, func(ctx context.Context, s *session.Session, _ []string) error {
		return session.Report(ctx, s, e, admin.None{}, format)
	})
}

func newRebalanceRateCmd(cli *session.CLI) *cobra.Command {
	return newRateCmd(cli, "rebalance", "200MiB", admin.SetRebalanceRate, formatSettings,
		"Limit the rate at which each node moves data",
		`Sets the maximum number of bytes per second that each node moves, for example 200MiB, 200MB or
"default". Takes effect immediately. A lower rate leaves more disk and network bandwidth for
clients.`)
}

// newRateCmd returns the command that throttles a background task.
func newRateCmd(
	cli *session.CLI, task, example string, e admin.Endpoint[admin.Rate, operations.Settings], format settingsFormat, short, long string,
) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "rate BYTES-PER-SECOND", Short: short, Long: long,
		Example: "  holdfast admin " + task + " rate " + example + "\n  holdfast admin " + task + " rate default",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		n, err := cmdline.ParseRate(args[0])
		if err != nil {
			return err
		}
		return session.Report(ctx, s, e, admin.Rate{BytesPerSecond: n}, format)
	})
}

// formatSettings describes the settings for data movement and repairs.
func formatSettings(settings operations.Settings) string {
	rate, after := "default", "default"
	if settings.RebalanceRate > 0 {
		rate = display.Rate(settings.RebalanceRate) + " per node"
	}
	if settings.RepairAfterSeconds > 0 {
		after = display.Duration(time.Duration(settings.RepairAfterSeconds) * time.Second)
	}
	state := "on"
	if settings.Paused {
		state = `PAUSED; run "holdfast admin rebalance resume" to continue`
	}
	return fmt.Sprintf("Data movement  %s\nRate limit     %s\nRepair after   %s\nRepair limit   %s", state, rate, after, formatRepairLimit(settings.RepairRate))
}

func formatRebalanceSummary(status *operations.RebalanceStatus) string {
	switch {
	case status.Paused:
		return "PAUSED; " + display.Plural(status.LeftShards, "shard") + " to move"
	case status.LeftShards == 0 && !status.Surveyed:
		return "calculating"
	case status.LeftShards == 0 && status.LeftReplicas == 0:
		return "nothing to move"
	}
	text := fmt.Sprintf("%s (%s) to move", display.Plural(status.LeftShards, "shard"), display.Bytes(status.LeftBytes))
	if status.LeftReplicas > 0 {
		text += ", " + display.Plural(status.LeftReplicas, "metadata replica")
	}
	if status.BytesPerSecond > 0 && status.LeftBytes > 0 {
		text += fmt.Sprintf(", %s, about %s left", display.Rate(status.BytesPerSecond), display.Duration(time.Duration(status.EtaSeconds)*time.Second))
	}
	return text
}

func printRebalance(w *display.Screen, s *operations.Status) {
	r := &s.Rebalance
	w.PrintField("Rebalance", formatRebalanceSummary(r))
	rate := "at most " + display.Rate(r.LimitPerNode) + " per node"
	if r.LimitDefault {
		rate += " (default)"
	}
	w.PrintField("Rate", rate)
	if total := r.MovedBytes + r.LeftBytes; r.LeftShards > 0 && total > 0 {
		w.PrintField("Done", fmt.Sprintf("%.0f%%: %s of %s", 100*float64(r.MovedBytes)/float64(total), display.Bytes(r.MovedBytes), display.Bytes(total)))
	}
	moved := fmt.Sprintf("%s (%s) and %s", display.Plural(r.MovedShards, "shard"),
		display.Bytes(r.MovedBytes), display.Plural(r.MovedReplicas, "metadata replica"))
	if r.LeastBytes > 0 {
		moved += fmt.Sprintf("; the minimum for this change is %s", display.Bytes(r.LeastBytes))
	}
	w.PrintField("Moved", moved)
	if r.WaitingShards > 0 {
		w.PrintField("Waiting", display.Plural(r.WaitingShards, "shard")+": their drive is offline, or no drive can accept them; bring drives back, or add more")
	}
	if !r.Surveyed {
		w.PrintField("", "incomplete: some nodes are still calculating")
	}
	t := display.NewTable("DRIVE", "NODE", "PATH", ">SHARDS", ">LEFT")
	for i := range s.Drives {
		if d := &s.Drives[i]; d.State == operations.StateDraining {
			t.AddRow(display.ShortID(d.ID), display.OrDash(d.NodeName), d.Path, display.Count(d.Shards), formatDrainRemaining(d))
		}
	}
	if len(t.Rows) == 0 {
		return
	}
	fmt.Fprintf(w, "\nDraining drives\n")
	t.Print(w)
}
