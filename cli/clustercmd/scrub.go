package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/internal/health"
)

func newScrubCmd(cli *session.CLI) *cobra.Command {
	var wait, deep bool
	run := cli.WithSession(func(ctx context.Context, s *session.Session, _ []string) error { return startScrub(ctx, s, deep, wait) })
	flags := func(c *cobra.Command) {
		cmdline.BoolVar(c.Flags(), &deep, "deep", false, "also read every object, except SSE-C objects, and verify its checksum")
		cmdline.BoolVar(c.Flags(), &wait, "wait", false, "show progress and wait until the scrub is complete")
	}
	cmd := &cobra.Command{
		Use:   "scrub",
		Short: "Verify all stored data",
		Long: `A scrub reads and verifies every shard, checks that the shards of each object are consistent, and
rebuilds any that are corrupt or missing. Each node runs a scrub every --scrub-interval, and resumes
an interrupted scrub five minutes after a restart. Use these commands to start, pause or throttle it.

Exit status with --wait: 1 if some data could not be read, objects are corrupt or beyond repair, or
shards are still inconsistent; 0 otherwise.`,
		Example: `  holdfast admin scrub start --wait
  holdfast admin scrub --deep
  holdfast admin scrub status
  holdfast admin scrub rate 100MiB`,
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
		Long: `Starts a scrub on every node, replacing a periodic scrub in progress. With --wait, the command shows
progress until all nodes have finished. If you interrupt the command, the scrub continues.

With --deep, the scrub also uses object checksums to identify corrupt shards when comparing the
shards is inconclusive. For SSE-C objects, this happens when a client reads them.

Exit status with --wait: 1 if some data could not be read, objects are corrupt or beyond repair, or
shards are still inconsistent; 0 otherwise.`,
		Example: "  holdfast admin scrub start\n  holdfast admin scrub start --deep --wait",
		RunE:    run,
	}
	flags(start)
	cmd.AddCommand(start, newTaskStatusCmd(cli, "scrub", "Show scrub progress and when the last scrub finished", printScrub), newScrubRateCmd(cli),
		newSettingCmd(cli, "pause", "Pause scrubbing", "scrub pause", admin.PauseScrub, formatScrubSettings,
			"Pauses periodic and requested scrubs on all nodes until you run \"holdfast admin scrub resume\".\nRepairs continue."),
		newSettingCmd(cli, "resume", "Resume scrubbing", "scrub resume", admin.ResumeScrub, formatScrubSettings,
			"Resumes the scrubs from where they were paused."))
	return cmd
}

func newScrubRateCmd(cli *session.CLI) *cobra.Command {
	return newRateCmd(cli, "scrub", "100MiB", admin.SetScrubRate, formatScrubSettings,
		"Limit the rate at which a scrub reads each drive",
		`Sets the maximum number of bytes per second that a scrub reads from each drive, for example 100MiB.
Takes effect within seconds. With "default", the rate is 32 MiB/s, or higher if that is needed to
read the fullest drive in half of --scrub-interval.`)
}

func formatScrubSettings(s operations.Settings) string {
	switch {
	case s.ScrubPaused:
		return `Scrub  PAUSED; run "holdfast admin scrub resume" to continue`
	case s.ScrubRate > 0:
		return "Scrub  on, at most " + display.Rate(s.ScrubRate) + " per drive"
	}
	return "Scrub  on, at the default rate"
}

func startScrub(ctx context.Context, s *session.Session, deep, wait bool) error {
	response, err := admin.StartScrub.Call(ctx, s.Client, admin.ScrubOptions{Deep: deep})
	if err != nil {
		return err
	}
	started := response.StartResult
	if s.JSON && !wait {
		return s.PrintJSON(&started)
	}
	if !s.JSON {
		fmt.Fprintf(s.Out, "A scrub is running on %s.\n", display.Plural(len(started.Nodes), "node"))
		if started.Paused {
			fmt.Fprintln(s.Out, `Note: scrubbing is paused; run "holdfast admin scrub resume" to continue`)
		}
		for _, n := range started.Failed {
			fmt.Fprintln(s.Out, "Note: no scrub on", n)
		}
	}
	if !wait {
		return nil
	}
	line := s.NewProgressLine()
	defer line.Finish()
	var speed display.RateEstimator
	return s.WaitUntil(ctx, func(st *operations.Status) (bool, error) {
		var failed error
		if !st.Scrub.Running {
			failed = errors.Join(checkScrubComplete(st, &started, deep), checkScrubCorruption(&st.Scrub.ScrubFindings, deep))
		}
		if s.JSON {
			return !st.Scrub.Running, errors.Join(s.PrintJSON(&st.Scrub), failed)
		}
		text := formatScrubSummary(&st.Scrub) + unconvertedNote(st)
		left := st.Scrub.Total - st.Scrub.Done
		if rate, known := speed.Observe(st.At, left); known && st.Scrub.Running && left > 0 && isScrubAdvancing(st) {
			text += fmt.Sprintf(", %s shards/s, about %s left", display.Count(int64(rate)), display.Duration(display.EstimateTimeLeft(left, rate)))
		}
		line.Show(text)
		return !st.Scrub.Running, failed
	})
}

// unconvertedNote returns a suffix for the scrub summary if some versions have no shards to check.
func unconvertedNote(s *operations.Status) string {
	if !slices.ContainsFunc(s.Problems, func(p health.Problem) bool { return p.Code == health.MinIOUnconverted }) {
		return ""
	}
	return "; versions that are only in MinIO's files are NOT checked"
}

// isScrubAdvancing reports whether the time that a running scrub needs can be estimated.
func isScrubAdvancing(s *operations.Status) bool {
	return !s.Scrub.Paused && !slices.ContainsFunc(s.Problems, func(p health.Problem) bool { return p.Subject.Job == "scrub" })
}

// checkScrubComplete returns an error if a finished scrub did not cover all data.
func checkScrubComplete(st *operations.Status, started *operations.StartResult, deep bool) error {
	switch r := &st.Scrub; {
	case r.Incomplete && slices.ContainsFunc(st.Nodes, func(n operations.NodeStatus) bool { return strings.HasPrefix(n.Version, "0.2.0") }):
		return errors.New("cannot compare shards on nodes running version 0.2.0; upgrade all nodes and run the scrub again")
	case r.Incomplete, deep && r.UnreadObjects > 0:
		return errors.New("scrub incomplete: a drive was unresponsive or its metadata was being repaired " +
			`(see its node's log); run the scrub again when "holdfast admin status" shows all drives online`)
	case len(r.Nodes) < len(started.Nodes):
		return errors.New("a node stopped responding before its scrub finished; run the scrub again when all nodes are back online")
	case r.Oldest.IsZero():
		return errors.New("scrub interrupted by a node restart; wait five minutes for the scrub to resume, or run it again")
	case len(started.Failed) > 0:
		return fmt.Errorf("cannot start the scrub on %s; try again when all nodes are reachable", display.Plural(len(started.Failed), "node"))
	case deep && slices.ContainsFunc(r.Nodes, func(n operations.NodeScrub) bool { return n.NeverDeep }):
		return errors.New("a node restarted before its deep scrub finished; run the scrub again")
	}
	return nil
}

// checkScrubCorruption returns an error if a scrub found corruption that the cluster cannot repair
// automatically.
func checkScrubCorruption(findings *operations.ScrubFindings, deep bool) error {
	var lost, damaged, undecided error
	if findings.Unrecoverable > 0 {
		lost = fmt.Errorf(`%s cannot be repaired, because too few shards are intact; list the affected versions with "holdfast admin lost"`,
			display.Plural(findings.Unrecoverable, "object"))
	}
	if findings.DamagedObjects > 0 {
		damaged = fmt.Errorf("the last deep scrub found %s; restore or delete the objects listed in the node logs",
			display.Plural(findings.DamagedObjects, "corrupt object"))
	}
	if findings.Undecided > 0 {
		advice := `run "holdfast admin scrub --deep --wait" to identify the corrupt shards using object checksums`
		if deep {
			advice = "read the SSE-C objects with their keys (they are listed in the node logs), enable disabled KMS keys, " +
				"and complete or abort incomplete multipart uploads, then run the scrub again"
		}
		undecided = fmt.Errorf("the shards of %s are still inconsistent; %s", display.Plural(findings.Undecided, "object"), advice)
	}
	return errors.Join(lost, damaged, undecided)
}

func formatScrubSummary(status *operations.ScrubStatus) string {
	findings := ""
	if status.Damaged > 0 {
		findings = "; " + display.Plural(status.Damaged, "shard") + " found corrupt or missing since the nodes started"
	}
	if status.SilentlyCorrupt > 0 {
		findings += fmt.Sprintf(" (%s with silent corruption)", display.Count(status.SilentlyCorrupt))
	}
	if status.Unrecoverable > 0 {
		findings += "; " + display.Plural(status.Unrecoverable, "object") + " found beyond repair by this scrub"
	}
	if status.Undecided > 0 {
		findings += "; " + display.Plural(status.Undecided, "object") + " with inconsistent shards"
	}
	if status.ReadObjects > 0 {
		findings += "; " + display.Plural(status.ReadObjects, "object") + " read"
	}
	if status.DamagedObjects > 0 {
		findings += "; " + display.Plural(status.DamagedObjects, "object") + " corrupt (see the node logs)"
	}
	if status.ClosedObjects > 0 {
		findings += "; " + display.Plural(status.ClosedObjects, "object") + " checked without decryption (SSE-C, or the KMS denied access to the key)"
	}
	if status.UnreadObjects > 0 {
		findings += "; " + display.Plural(status.UnreadObjects, "object") + " could not be read"
	}
	if status.Unread > 0 {
		findings += "; " + display.Plural(status.Unread, "shard") + " could not be read"
	}
	switch {
	case status.Paused:
		return `PAUSED; run "holdfast admin scrub resume" to continue` + findings
	case status.Running && status.Total > 0:
		return fmt.Sprintf("running: %s of about %s shards, %.0f%%", display.Count(status.Done),
			display.Count(status.Total), min(99, 100*float64(status.Done)/float64(status.Total))) + findings
	case status.Running:
		return "running" + findings
	case status.Incomplete:
		return "finished, but some data could not be read: run it again when all drives are reachable" + findings
	case status.Oldest.IsZero():
		return "not yet completed on all nodes since they started" + findings
	}
	return "completed on all nodes, last at " + display.Timestamp(status.Oldest) + findings
}

func printScrub(w *display.Screen, s *operations.Status) {
	w.PrintField("Scrub", formatScrubSummary(&s.Scrub)+unconvertedNote(s))
	if limit := s.Scrub.LimitPerDrive; limit > 0 {
		rate := "at most " + display.Rate(limit) + " per drive"
		if s.Scrub.LimitDefault {
			rate += " (default)"
		}
		w.PrintField("Rate", rate)
	}
	t := display.NewTable("NODE", "STATE", ">DONE", ">SHARDS", ">DAMAGED", "TIME LEFT", "LAST COMPLETED")
	for _, n := range s.Scrub.Nodes {
		state, done, left, last := "idle", "-", "-", "none since startup"
		if n.Running {
			state, done = "running", display.Count(n.Done)
			if took := s.At.Sub(n.Began); n.Done > 0 && took > 0 && isScrubAdvancing(s) {
				left = "about " + display.Duration(display.EstimateTimeLeft(max(0, n.Total-n.Done), float64(n.Done)/took.Seconds()))
			}
		}
		if !n.Last.IsZero() {
			last = display.Timestamp(n.Last)
		}
		t.AddRow(display.OrDash(n.Name), state, done, display.Count(n.Total), display.Count(n.Damaged), left, last)
	}
	fmt.Fprintln(w)
	t.Print(w)
}
