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

	"holdfast/cluster/operate"
	"holdfast/internal/quantity"
)

func (f *adminFlags) newRebalance() *cobra.Command {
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
		f.newView("rebalance", "Show the progress of data movement", printRebalance),
		f.newSetting("pause", "Pause data movement", "rebalance pause", "rebalance/pause", "Pauses the movement of shards and metadata replicas on all nodes until you run\n\"holdfast admin rebalance resume\". Drains are also paused. Repairs continue."),
		f.newSetting("resume", "Resume data movement", "rebalance resume", "rebalance/resume", "Resumes data movement from where it was paused."),
		f.newRate(),
	)
	return cmd
}

// newTaskStatusCmd returns the "status" subcommand for a background task (rebalance, repair or
// scrub). It formats the output with print and supports --watch.
func (f *adminFlags) newView(what, short string, print func(io.Writer, *operate.Status) error) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:     "status",
		Short:   short,
		Long:    short + ".\nShows totals for all nodes that respond. With --json, prints the full cluster status.",
		Example: "  holdfast admin " + what + " status\n  holdfast admin " + what + " status --watch\n  holdfast admin " + what + " status --json | jq ." + what,
		Args:    cobra.NoArgs,
		RunE: f.run(func(ctx context.Context, s *session, _ []string) error {
			return s.show(ctx, watch, print)
		}),
	}
	boolVar(cmd.Flags(), &watch, "watch", false, "refresh the output until you press Ctrl-C")
	return cmd
}

// newSettingCmd returns a command that takes no arguments and changes a cluster setting.
func (f *adminFlags) newSetting(use, short, example, call, long string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Long: long, Example: "  holdfast admin " + example, Args: cobra.NoArgs,
		RunE: f.run(func(ctx context.Context, s *session, _ []string) error { return s.set(ctx, call, nil) }),
	}
}

func (f *adminFlags) newRate() *cobra.Command {
	return &cobra.Command{
		Use:   "rate BYTES-PER-SECOND",
		Short: "Limit the rate at which each node moves data",
		Long: `Sets the maximum number of bytes per second that each node moves, for example 200MiB, 200MB or
"default". Takes effect immediately. A lower rate leaves more disk and network bandwidth for
clients.`,
		Example: `  holdfast admin rebalance rate 200MiB
  holdfast admin rebalance rate default`,
		Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			n, err := rateOf(args[0])
			if err != nil {
				return err
			}
			return s.set(ctx, "rebalance/rate", url.Values{"bytes_per_second": {strconv.FormatInt(n, 10)}})
		}),
	}
}

// parseRate parses a rate such as "64MiB" or "64MiB/s" into bytes per second. It returns 0 for
// "default".
func rateOf(text string) (int64, error) {
	if strings.EqualFold(text, "default") {
		return 0, nil
	}
	n, err := quantity.Bytes(strings.TrimSuffix(text, "/s"))
	switch {
	case err != nil:
		return 0, err
	case n == 0:
		return 0, errors.New(`a rate of 0 would move nothing; use "default", or run "holdfast admin rebalance pause"`)
	}
	return n, nil
}

// updateSetting changes a cluster setting and prints the resulting settings.
func (s *session) set(ctx context.Context, call string, args url.Values) error {
	var now operate.Settings
	if err := s.client.change(ctx, call, args, &now); err != nil {
		return err
	}
	if s.json {
		return s.printJSON(&now)
	}
	rate, after := "default", "default"
	if now.RebalanceRate > 0 {
		rate = rateText(now.RebalanceRate) + " per node"
	}
	if now.RepairAfterSeconds > 0 {
		after = timeText(time.Duration(now.RepairAfterSeconds) * time.Second)
	}
	state := "on"
	if now.Paused {
		state = `PAUSED; run "holdfast admin rebalance resume" to continue`
	}
	fmt.Fprintf(s.out, "Data movement  %s\nRate limit     %s\nRepair after   %s\n", state, rate, after)
	return nil
}

func rebalanceLine(r *operate.RebalanceStatus) string {
	switch {
	case r.Paused:
		return "PAUSED; " + plural(r.LeftShards, "shard") + " to move"
	case r.LeftShards == 0 && r.LeftReplicas == 0 && !r.Surveyed:
		return "calculating"
	case r.LeftShards == 0 && r.LeftReplicas == 0:
		return "nothing to move"
	}
	text := fmt.Sprintf("%s (%s) to move", plural(r.LeftShards, "shard"), bytesText(r.LeftBytes))
	if r.LeftReplicas > 0 {
		text += ", " + plural(r.LeftReplicas, "metadata replica")
	}
	if r.BytesPerSecond > 0 && r.LeftBytes > 0 {
		text += fmt.Sprintf(", %s, about %s left", rateText(r.BytesPerSecond), timeText(time.Duration(r.EtaSeconds)*time.Second))
	}
	return text
}

func printRebalance(w io.Writer, s *operate.Status) error {
	r := &s.Rebalance
	line := func(head, text string) { fmt.Fprintf(w, "%-12s%s\n", head, printable(text)) }
	line("Rebalance", rebalanceLine(r))
	rate := "at most " + rateText(r.LimitPerNode) + " per node"
	if r.LimitDefault {
		rate += " (default)"
	}
	line("Rate", rate)
	if total := r.MovedBytes + r.LeftBytes; r.LeftShards > 0 && total > 0 {
		line("Done", fmt.Sprintf("%.0f%%: %s of %s", 100*float64(r.MovedBytes)/float64(total), bytesText(r.MovedBytes), bytesText(total)))
	}
	moved := fmt.Sprintf("%s (%s) and %s", plural(r.MovedShards, "shard"), bytesText(r.MovedBytes), plural(r.MovedReplicas, "metadata replica"))
	if r.LeastBytes > 0 {
		moved += fmt.Sprintf("; the minimum for this change is %s", bytesText(r.LeastBytes))
	}
	line("Moved", moved)
	if r.WaitingShards > 0 {
		line("Waiting", plural(r.WaitingShards, "shard")+": no drive can accept them; add drives, or bring failed drives back online")
	}
	if !r.Surveyed {
		line("", "incomplete: some nodes are still calculating")
	}
	t := newTable("DRIVE", "NODE", "PATH", ">SHARDS", ">LEFT")
	for i := range s.Drives {
		if d := &s.Drives[i]; d.State == operate.StateDraining {
			t.add(shortText(d.ID), orDash(d.NodeName), d.Path, countText(d.Shards), leftText(d))
		}
	}
	if len(t.rows) == 0 {
		return nil
	}
	fmt.Fprintf(w, "\nDraining drives\n")
	return t.write(w)
}

func (f *adminFlags) newRepair() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "repair",
		Short: "Monitor repairs and configure when they start",
		Long: `The cluster rebuilds corrupt or missing shards immediately. If a drive is unreachable, the cluster
waits first, because its node may only be restarting. After that delay, it marks the drive as lost
and rebuilds its data on other drives.`,
		Example: `  holdfast admin repair status --watch
  holdfast admin repair after 30m`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(f.newView("repair", "Show repair progress and unreachable drives", printRepair), &cobra.Command{
		Use:   "after DURATION",
		Short: "Set how long a drive can be unreachable before its data is rebuilt",
		Long: `Sets how long a drive can be unreachable before its data is rebuilt on other drives, for example 30m
or 2h. The setting applies to the whole cluster. Use "default" to return to each node's
--repair-after setting. Increase the delay before planned maintenance.`,
		Example: `  holdfast admin repair after 2h
  holdfast admin repair after default`,
		Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			var d time.Duration
			if !strings.EqualFold(args[0], "default") {
				var err error
				if d, err = quantity.Duration(args[0]); err != nil {
					return err
				}
				if d < time.Second {
					return fmt.Errorf("%s is too short: use at least 1s", args[0])
				}
			}
			return s.set(ctx, "repair/after", url.Values{"seconds": {strconv.FormatInt(int64(d/time.Second), 10)}})
		}),
	})
	return cmd
}

func printRepair(w io.Writer, s *operate.Status) error {
	r := &s.Repair
	line := func(head, text string) { fmt.Fprintf(w, "%-12s%s\n", head, printable(text)) }
	line("Redundancy", redundancyText(s))
	line("To repair", plural(r.Queued, "object"))
	rebuilt := plural(r.Rebuilt, "shard") + " since the nodes started"
	if r.Failed > 0 {
		rebuilt += "; " + plural(r.Failed, "failure") + ", retrying"
	}
	line("Rebuilt", rebuilt)
	line("Deleted", fmt.Sprintf("%s removed from the drives, %s waiting; %s removed", plural(r.Reclaimed, "object"), countText(r.Garbage), plural(r.Orphans, "orphan shard")))
	line("Wait", timeText(time.Duration(r.AfterSeconds)*time.Second)+" until the data of an unreachable drive is rebuilt")
	if len(r.Waiting) > 0 {
		fmt.Fprintf(w, "\nUnreachable drives\n")
		t := newTable("DRIVE", "NODE", "PATH", "UNREACHABLE FOR", "REBUILD IN", ">SHARDS")
		for _, d := range r.Waiting {
			begins := timeText(d.GivenUp.Sub(s.At))
			if d.Stays {
				begins = "too few drives"
			}
			shards := "-" // the count is unknown since the node started
			if d.Shards > 0 {
				shards = countText(d.Shards)
			}
			t.add(shortText(d.Drive), orDash(d.Node), orDash(d.Path), timeText(s.At.Sub(d.Since)), begins, shards)
		}
		if err := t.write(w); err != nil {
			return err
		}
	}
	if len(r.Lost) == 0 {
		return nil
	}
	fmt.Fprintf(w, "\nLost drives being rebuilt\n")
	t := newTable("DRIVE", "NODE", "PATH", "REASON")
	for _, d := range r.Lost {
		why := "unreachable for too long, or replaced"
		if d.Removed {
			why = "removed by an operator"
		}
		t.add(shortText(d.Drive), orDash(d.Node), orDash(d.Path), why)
	}
	return t.write(w)
}

func (f *adminFlags) newScrub() *cobra.Command {
	var wait, deep bool
	run := f.run(func(ctx context.Context, s *session, _ []string) error { return s.startScrub(ctx, deep, wait) })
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
	cmd.AddCommand(start, f.newView("scrub", "Show scrub progress and when the last scrub finished", printScrub))
	return cmd
}

func (s *session) startScrub(ctx context.Context, deep, wait bool) error {
	var started operate.Started
	var q url.Values
	if deep {
		q = url.Values{"deep": {"true"}}
	}
	if err := s.client.change(ctx, "scrub", q, &started); err != nil {
		return err
	}
	if s.json && !wait {
		return s.printJSON(&started)
	}
	if !s.json {
		fmt.Fprintf(s.out, "A scrub is running on %s.\n", plural(len(started.Nodes), "node"))
		for _, n := range started.Failed {
			fmt.Fprintln(s.out, "Note: no scrub on", n)
		}
	}
	if !wait {
		return nil
	}
	line := &progressLine{s: s}
	defer line.end()
	var speed pace
	return s.wait(ctx, func(st *operate.Status) (bool, error) {
		var failed error
		if !st.Scrub.Running {
			failed = errors.Join(scrubGaps(st, &started), scrubDamage(&st.Scrub.ScrubFound, deep))
		}
		if s.json {
			return !st.Scrub.Running, errors.Join(s.printJSON(&st.Scrub), failed)
		}
		text := scrubLine(&st.Scrub)
		left := st.Scrub.Total - st.Scrub.Done
		if rate, known := speed.add(st.At, left); known && st.Scrub.Running && left > 0 {
			text += fmt.Sprintf(", %s shards/s, about %s left", countText(int64(rate)), timeText(timeLeft(left, rate)))
		}
		line.show(text)
		return !st.Scrub.Running, failed
	})
}

// checkScrubComplete returns an error if a finished scrub did not cover all data.
func scrubGaps(st *operate.Status, started *operate.Started) error {
	switch r := &st.Scrub; {
	case r.Incomplete && slices.ContainsFunc(st.Nodes, func(n operate.NodeStatus) bool { return strings.HasPrefix(n.Version, "0.2.0") }):
		return errors.New("the scrub cannot compare shards on nodes running 0.2.0; run it again after all nodes are upgraded")
	case r.Incomplete:
		return errors.New("the scrub could not read all data: a drive did not respond, or its corrupt metadata was repaired during the scrub " +
			`(see its node's log); run the scrub again when "holdfast admin status" shows all drives online`)
	case len(r.Nodes) < len(started.Nodes):
		return errors.New("a node stopped responding before its scrub finished; run the scrub again when all nodes are back online")
	case r.Oldest.IsZero():
		return errors.New("a node was restarted before its scrub finished; wait for it to resume five minutes after startup, or run the scrub again now")
	case len(started.Failed) > 0:
		return fmt.Errorf("%s did not start the scrub; run it again when all nodes are reachable", plural(len(started.Failed), "node"))
	}
	return nil
}

// checkScrubCorruption returns an error if a scrub found corruption that the cluster cannot repair
// automatically.
func scrubDamage(r *operate.ScrubFound, deep bool) error {
	var damaged, undecided error
	if r.DamagedObjects > 0 {
		damaged = fmt.Errorf("the last deep scrub found %s (listed in the node logs): restore them from a backup, upload them again, or delete them, then run the deep scrub again",
			plural(r.DamagedObjects, "corrupt object"))
	}
	if r.Undecided > 0 {
		advice := `run "holdfast admin scrub --deep --wait" to identify the corrupt shards using object checksums`
		if deep {
			advice = "read the SSE-C objects with their keys (they are listed in the node logs), enable disabled KMS keys, " +
				"and complete or abort unfinished uploads, then run the scrub again"
		}
		undecided = fmt.Errorf("the shards of %s are still inconsistent; %s", plural(r.Undecided, "object"), advice)
	}
	return errors.Join(damaged, undecided)
}

func scrubLine(r *operate.ScrubStatus) string {
	damaged := ""
	if r.Damaged > 0 {
		damaged = "; " + plural(r.Damaged, "shard") + " found corrupt or missing since the nodes started"
	}
	if r.Wrong > 0 {
		damaged += fmt.Sprintf(" (%s with silent corruption)", countText(r.Wrong))
	}
	if r.Undecided > 0 {
		damaged += "; " + plural(r.Undecided, "object") + " with inconsistent shards"
	}
	if r.ReadObjects > 0 {
		damaged += "; " + plural(r.ReadObjects, "object") + " read"
	}
	if r.DamagedObjects > 0 {
		damaged += "; " + plural(r.DamagedObjects, "object") + " corrupt (see the node logs)"
	}
	if r.ClosedObjects > 0 {
		damaged += "; " + plural(r.ClosedObjects, "object") + " skipped (SSE-C, or the KMS denied access to the key)"
	}
	if r.UnreadObjects > 0 {
		damaged += "; " + plural(r.UnreadObjects, "object") + " could not be read"
	}
	if r.Unread > 0 {
		damaged += "; " + plural(r.Unread, "shard") + " could not be read"
	}
	switch {
	case r.Running && r.Total > 0:
		return fmt.Sprintf("running: %s of about %s shards, %.0f%%", countText(r.Done), countText(r.Total), min(99, 100*float64(r.Done)/float64(r.Total))) + damaged
	case r.Running:
		return "running" + damaged
	case r.Incomplete:
		return "finished, but some data could not be read: run it again when all drives are reachable" + damaged
	case r.Oldest.IsZero():
		return "not yet completed on all nodes since they started" + damaged
	}
	return "completed on all nodes, last at " + pointText(r.Oldest) + damaged
}

func printScrub(w io.Writer, s *operate.Status) error {
	fmt.Fprintf(w, "%-12s%s\n", "Scrub", scrubLine(&s.Scrub))
	t := newTable("NODE", "STATE", ">DONE", ">SHARDS", ">DAMAGED", "TIME LEFT", "LAST COMPLETED")
	for _, n := range s.Scrub.Nodes {
		state, done, left, last := "idle", "-", "-", "none since startup"
		if n.Running {
			state, done = "running", countText(n.Done)
			if took := s.At.Sub(n.Began); n.Done > 0 && took > 0 {
				left = "about " + timeText(timeLeft(max(0, n.Total-n.Done), float64(n.Done)/took.Seconds()))
			}
		}
		if !n.Last.IsZero() {
			last = pointText(n.Last)
		}
		t.add(orDash(n.Name), state, done, countText(n.Total), countText(n.Damaged), left, last)
	}
	fmt.Fprintln(w)
	return t.write(w)
}
