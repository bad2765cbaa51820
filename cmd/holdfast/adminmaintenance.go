package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cluster/operations"
	"holdfast/internal/quantity"
)

func (f *adminCLI) newRebalanceCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rebalance",
		Short: "Monitor, pause and throttle data movement between drives",
		Long: `The cluster moves data when drives are added or drained. It moves as little as possible, and you can
limit the rate. The limit does not apply to repairs.`,
		Example: `  holdfast admin rebalance status --watch
  holdfast admin rebalance rate 200MiB
  holdfast admin rebalance pause`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(
		f.newTaskStatusCmd("rebalance", "Show the progress of data movement", printRebalance),
		f.newSettingCmd("pause", "Pause data movement", "rebalance pause", "rebalance/pause", "Pauses the movement of shards and metadata replicas on all nodes until you run\n\"holdfast admin rebalance resume\". Drains are also paused. Repairs continue."),
		f.newSettingCmd("resume", "Resume data movement", "rebalance resume", "rebalance/resume", "Resumes data movement from where it was paused."),
		f.newRebalanceRateCmd(),
	)
	return cmd
}

// newTaskStatusCmd returns the "status" subcommand for a background task (rebalance, repair or
// scrub). The subcommand prints its output with printFn and supports --watch.
func (f *adminCLI) newTaskStatusCmd(task, short string, printFn func(io.Writer, *operations.Status) error) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:     "status",
		Short:   short,
		Long:    short + ".\nShows totals for all nodes that respond. With --json, prints the full cluster status.",
		Example: "  holdfast admin " + task + " status\n  holdfast admin " + task + " status --watch\n  holdfast admin " + task + " status --json | jq ." + task,
		Args:    cobra.NoArgs,
		RunE: f.withSession(func(ctx context.Context, s *session, _ []string) error {
			return s.showStatus(ctx, watch, printFn)
		}),
	}
	boolVar(cmd.Flags(), &watch, "watch", false, "refresh the output until you press Ctrl-C")
	return cmd
}

// newSettingCmd returns a command that takes no arguments and changes a cluster setting.
func (f *adminCLI) newSettingCmd(use, short, example, path, long string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Long: long, Example: "  holdfast admin " + example, Args: cobra.NoArgs,
		RunE: f.withSession(func(ctx context.Context, s *session, _ []string) error { return s.updateSetting(ctx, path, nil) }),
	}
}

func (f *adminCLI) newRebalanceRateCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "rate BYTES-PER-SECOND",
		Short: "Limit the rate at which each node moves data",
		Long: `Sets the maximum number of bytes per second that each node moves, for example 200MiB, 200MB or
"default". Takes effect immediately. A lower rate leaves more disk and network bandwidth for
clients.`,
		Example: `  holdfast admin rebalance rate 200MiB
  holdfast admin rebalance rate default`,
		Args: cobra.ExactArgs(1),
		RunE: f.withSession(setRate("rebalance/rate")),
	}
}

// setRate returns a command function that sends its argument to the rate setting at path.
func setRate(path string) func(context.Context, *session, []string) error {
	return func(ctx context.Context, s *session, args []string) error {
		n, err := parseRate(args[0])
		if err != nil {
			return err
		}
		return s.updateSetting(ctx, path, url.Values{"bytes_per_second": {strconv.FormatInt(n, 10)}})
	}
}

// parseRate parses a rate such as "64MiB" or "64MiB/s" into bytes per second. It returns 0 for
// "default".
func parseRate(text string) (int64, error) {
	if strings.EqualFold(text, "default") {
		return 0, nil
	}
	n, err := quantity.ParseBytes(strings.TrimSuffix(text, "/s"))
	switch {
	case err != nil:
		return 0, err
	case n == 0:
		return 0, errors.New(`a rate of 0 would move nothing; use a higher rate or "default"`)
	}
	return n, nil
}

// updateSetting changes a cluster setting and prints the resulting settings.
func (s *session) updateSetting(ctx context.Context, path string, args url.Values) error {
	var settings operations.Settings
	if err := s.client.post(ctx, path, args, &settings); err != nil {
		return err
	}
	if s.json {
		return s.printJSON(&settings)
	}
	rate, after := "default", "default"
	if settings.RebalanceRate > 0 {
		rate = formatRate(settings.RebalanceRate) + " per node"
	}
	if settings.RepairAfterSeconds > 0 {
		after = formatDuration(time.Duration(settings.RepairAfterSeconds) * time.Second)
	}
	state := "on"
	if settings.Paused {
		state = `PAUSED; run "holdfast admin rebalance resume" to continue`
	}
	fmt.Fprintf(s.out, "Data movement  %s\nRate limit     %s\nRepair after   %s\n", state, rate, after)
	fmt.Fprintf(s.out, "Repair limit   %s\n", formatRepairLimit(settings.RepairRate))
	return nil
}

func formatRebalanceSummary(status *operations.RebalanceStatus) string {
	switch {
	case status.Paused:
		return "PAUSED; " + pluralize(status.LeftShards, "shard") + " to move"
	case status.LeftShards == 0 && status.LeftReplicas == 0 && !status.Surveyed:
		return "calculating"
	case status.LeftShards == 0 && status.LeftReplicas == 0:
		return "nothing to move"
	}
	text := fmt.Sprintf("%s (%s) to move", pluralize(status.LeftShards, "shard"), formatBytes(status.LeftBytes))
	if status.LeftReplicas > 0 {
		text += ", " + pluralize(status.LeftReplicas, "metadata replica")
	}
	if status.BytesPerSecond > 0 && status.LeftBytes > 0 {
		text += fmt.Sprintf(", %s, about %s left", formatRate(status.BytesPerSecond), formatDuration(time.Duration(status.EtaSeconds)*time.Second))
	}
	return text
}

func printRebalance(w io.Writer, s *operations.Status) error {
	r := &s.Rebalance
	line := func(head, text string) { fmt.Fprintf(w, "%-12s%s\n", head, printable(text)) }
	line("Rebalance", formatRebalanceSummary(r))
	rate := "at most " + formatRate(r.LimitPerNode) + " per node"
	if r.LimitDefault {
		rate += " (default)"
	}
	line("Rate", rate)
	if total := r.MovedBytes + r.LeftBytes; r.LeftShards > 0 && total > 0 {
		line("Done", fmt.Sprintf("%.0f%%: %s of %s", 100*float64(r.MovedBytes)/float64(total), formatBytes(r.MovedBytes), formatBytes(total)))
	}
	moved := fmt.Sprintf("%s (%s) and %s", pluralize(r.MovedShards, "shard"), formatBytes(r.MovedBytes), pluralize(r.MovedReplicas, "metadata replica"))
	if r.LeastBytes > 0 {
		moved += fmt.Sprintf("; the minimum for this change is %s", formatBytes(r.LeastBytes))
	}
	line("Moved", moved)
	if r.WaitingShards > 0 {
		line("Waiting", pluralize(r.WaitingShards, "shard")+": no drive can accept them; add drives, or bring failed drives back online")
	}
	if !r.Surveyed {
		line("", "incomplete: some nodes are still calculating")
	}
	t := newTable("DRIVE", "NODE", "PATH", ">SHARDS", ">LEFT")
	for i := range s.Drives {
		if d := &s.Drives[i]; d.State == operations.StateDraining {
			t.addRow(shortID(d.ID), orDash(d.NodeName), d.Path, formatCount(d.Shards), formatDrainRemaining(d))
		}
	}
	if len(t.rows) == 0 {
		return nil
	}
	fmt.Fprintf(w, "\nDraining drives\n")
	return t.write(w)
}

func (f *adminCLI) newScrubCmd() *cobra.Command {
	var wait, deep bool
	run := f.withSession(func(ctx context.Context, s *session, _ []string) error { return s.startScrub(ctx, deep, wait) })
	flags := func(c *cobra.Command) {
		boolVar(c.Flags(), &deep, "deep", false, "also read every object, except SSE-C objects, and verify its checksum")
		boolVar(c.Flags(), &wait, "wait", false, "show progress and wait until the scrub is complete")
	}
	cmd := &cobra.Command{
		Use:   "scrub",
		Short: "Verify all stored data",
		Long: `A scrub reads and verifies every shard, checks that the shards of each object are consistent, and
rebuilds any that are corrupt or missing. Each node runs a scrub every --scrub-interval, and resumes
an interrupted scrub five minutes after a restart. Use these commands to start a scrub now.

Exit status with --wait: 1 if some data could not be read, objects are corrupt, or shards are still
inconsistent; 0 otherwise.`,
		Example: `  holdfast admin scrub start --wait
  holdfast admin scrub --deep
  holdfast admin scrub status`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !deep && !wait {
				return cmd.Help()
			}
			return run(cmd, args)
		},
	}
	flags(cmd)
	start := &cobra.Command{
		Use:   "start",
		Short: "Start a scrub on all nodes",
		Long: `Starts a scrub on every node that is not already running one. With --wait, the command shows
progress until all nodes have finished. If you interrupt the command, the scrub continues.

With --deep, the scrub also uses object checksums to identify corrupt shards when comparing the
shards is inconclusive. For SSE-C objects, this happens when a client reads them.

Exit status with --wait: 1 if some data could not be read, objects are corrupt, or shards are still
inconsistent; 0 otherwise.`,
		Example: "  holdfast admin scrub start\n  holdfast admin scrub start --deep --wait",
		Args:    cobra.NoArgs,
		RunE:    run,
	}
	flags(start)
	cmd.AddCommand(start, f.newTaskStatusCmd("scrub", "Show scrub progress and when the last scrub finished", printScrub))
	return cmd
}

func (s *session) startScrub(ctx context.Context, deep, wait bool) error {
	var started operations.StartResult
	var q url.Values
	if deep {
		q = url.Values{"deep": {"true"}}
	}
	if err := s.client.post(ctx, "scrub", q, &started); err != nil {
		return err
	}
	if s.json && !wait {
		return s.printJSON(&started)
	}
	if !s.json {
		fmt.Fprintf(s.out, "A scrub is running on %s.\n", pluralize(len(started.Nodes), "node"))
		for _, n := range started.Failed {
			fmt.Fprintln(s.out, "Note: no scrub on", n)
		}
	}
	if !wait {
		return nil
	}
	line := &progressLine{s: s}
	defer line.finish()
	var speed rateEstimator
	return s.waitUntil(ctx, func(st *operations.Status) (bool, error) {
		var failed error
		if !st.Scrub.Running {
			failed = errors.Join(checkScrubComplete(st, &started), checkScrubCorruption(&st.Scrub.ScrubFindings, deep))
		}
		if s.json {
			return !st.Scrub.Running, errors.Join(s.printJSON(&st.Scrub), failed)
		}
		text := formatScrubSummary(&st.Scrub)
		left := st.Scrub.Total - st.Scrub.Done
		if rate, known := speed.observe(st.At, left); known && st.Scrub.Running && left > 0 {
			text += fmt.Sprintf(", %s shards/s, about %s left", formatCount(int64(rate)), formatDuration(estimateTimeLeft(left, rate)))
		}
		line.show(text)
		return !st.Scrub.Running, failed
	})
}

// checkScrubComplete returns an error if a finished scrub did not cover all data.
func checkScrubComplete(st *operations.Status, started *operations.StartResult) error {
	switch r := &st.Scrub; {
	case r.Incomplete && slices.ContainsFunc(st.Nodes, func(n operations.NodeStatus) bool { return strings.HasPrefix(n.Version, "0.2.0") }):
		return errors.New("the scrub cannot compare shards on nodes running 0.2.0; run it again after all nodes are upgraded")
	case r.Incomplete:
		return errors.New("the scrub could not read all data: a drive did not respond, or its corrupt metadata was repaired during the scrub " +
			`(see its node's log); run the scrub again when "holdfast admin status" shows all drives online`)
	case len(r.Nodes) < len(started.Nodes):
		return errors.New("a node stopped responding before its scrub finished; run the scrub again when all nodes are back online")
	case r.Oldest.IsZero():
		return errors.New("a node was restarted before its scrub finished; wait for it to resume five minutes after startup, or run the scrub again now")
	case len(started.Failed) > 0:
		return fmt.Errorf("%s did not start the scrub; run it again when all nodes are reachable", pluralize(len(started.Failed), "node"))
	}
	return nil
}

// checkScrubCorruption returns an error if a scrub found corruption that the cluster cannot repair
// automatically.
func checkScrubCorruption(findings *operations.ScrubFindings, deep bool) error {
	var damaged, undecided error
	if findings.DamagedObjects > 0 {
		damaged = fmt.Errorf("the last deep scrub found %s; restore or delete the objects listed in the node logs",
			pluralize(findings.DamagedObjects, "corrupt object"))
	}
	if findings.Undecided > 0 {
		advice := `run "holdfast admin scrub --deep --wait" to identify the corrupt shards using object checksums`
		if deep {
			advice = "read the SSE-C objects with their keys (they are listed in the node logs), enable disabled KMS keys, " +
				"and complete or abort incomplete multipart uploads, then run the scrub again"
		}
		undecided = fmt.Errorf("the shards of %s are still inconsistent; %s", pluralize(findings.Undecided, "object"), advice)
	}
	return errors.Join(damaged, undecided)
}

func formatScrubSummary(status *operations.ScrubStatus) string {
	findings := ""
	if status.Damaged > 0 {
		findings = "; " + pluralize(status.Damaged, "shard") + " found corrupt or missing since the nodes started"
	}
	if status.SilentlyCorrupt > 0 {
		findings += fmt.Sprintf(" (%s with silent corruption)", formatCount(status.SilentlyCorrupt))
	}
	if status.Undecided > 0 {
		findings += "; " + pluralize(status.Undecided, "object") + " with inconsistent shards"
	}
	if status.ReadObjects > 0 {
		findings += "; " + pluralize(status.ReadObjects, "object") + " read"
	}
	if status.DamagedObjects > 0 {
		findings += "; " + pluralize(status.DamagedObjects, "object") + " corrupt (see the node logs)"
	}
	if status.ClosedObjects > 0 {
		findings += "; " + pluralize(status.ClosedObjects, "object") + " skipped (SSE-C, or the KMS denied access to the key)"
	}
	if status.UnreadObjects > 0 {
		findings += "; " + pluralize(status.UnreadObjects, "object") + " could not be read"
	}
	if status.Unread > 0 {
		findings += "; " + pluralize(status.Unread, "shard") + " could not be read"
	}
	switch {
	case status.Running && status.Total > 0:
		return fmt.Sprintf("running: %s of about %s shards, %.0f%%", formatCount(status.Done), formatCount(status.Total), min(99, 100*float64(status.Done)/float64(status.Total))) + findings
	case status.Running:
		return "running" + findings
	case status.Incomplete:
		return "finished, but some data could not be read: run it again when all drives are reachable" + findings
	case status.Oldest.IsZero():
		return "not yet completed on all nodes since they started" + findings
	}
	return "completed on all nodes, last at " + formatTimestamp(status.Oldest) + findings
}

func printScrub(w io.Writer, s *operations.Status) error {
	fmt.Fprintf(w, "%-12s%s\n", "Scrub", formatScrubSummary(&s.Scrub))
	t := newTable("NODE", "STATE", ">DONE", ">SHARDS", ">DAMAGED", "TIME LEFT", "LAST COMPLETED")
	for _, n := range s.Scrub.Nodes {
		state, done, left, last := "idle", "-", "-", "none since startup"
		if n.Running {
			state, done = "running", formatCount(n.Done)
			if took := s.At.Sub(n.Began); n.Done > 0 && took > 0 {
				left = "about " + formatDuration(estimateTimeLeft(max(0, n.Total-n.Done), float64(n.Done)/took.Seconds()))
			}
		}
		if !n.Last.IsZero() {
			last = formatTimestamp(n.Last)
		}
		t.addRow(orDash(n.Name), state, done, formatCount(n.Total), formatCount(n.Damaged), left, last)
	}
	fmt.Fprintln(w)
	return t.write(w)
}
