package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
)

func newSchemeCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "scheme",
		Short: "Change the erasure coding scheme, and follow the re-encoding",
		Long: `The scheme K+M splits each object into K data shards and adds M parity shards. You can change it while
the cluster serves requests. "holdfast admin rebalance" pauses and throttles the re-encoding.`,
		Example: `  holdfast admin scheme set 8+4 --dry-run
  holdfast admin scheme set 8+4 --wait
  holdfast admin scheme status --watch`,
	}
	status := newTaskStatusCmd(cli, "scheme", "Show how much data has each scheme, and the progress of re-encoding", printSchemes)
	status.Example += "s" // the JSON field is .schemes
	cmd.AddCommand(newSchemeSetCmd(cli), status, newSchemeWidthCmd(cli))
	return cmd
}

// schemeSetOptions holds the flags of "scheme set".
type schemeSetOptions struct{ dryRun, wait, yes bool }

func newSchemeSetCmd(cli *session.CLI) *cobra.Command {
	var o schemeSetOptions
	cmd := &cobra.Command{
		Use:   "set K+M",
		Short: "Change the scheme, and re-encode the existing data",
		Long: `New writes use the scheme immediately. Existing data is re-encoded in the background, and always has
the full redundancy of either the old or the new scheme. The number of metadata replicas follows M.
You can set another scheme before the re-encoding has finished.

The command rejects a scheme for which the cluster has too few drives or too little space. A scheme
that tolerates fewer failures must be confirmed, at the prompt or with --yes.`,
		Example: `  holdfast admin scheme set 8+4 --dry-run
  holdfast admin scheme set 8+4 --wait
  holdfast admin scheme set 4+2 --yes`,
		Args: cobra.MinimumNArgs(1), // "8 + 4" is three arguments
	}
	cmdline.BoolVar(cmd.Flags(), &o.dryRun, "dry-run", false, "show the effect and the cost, and change nothing")
	cmdline.BoolVar(cmd.Flags(), &o.wait, "wait", false, "show progress until all data is re-encoded")
	cmdline.BoolVar(cmd.Flags(), &o.yes, "yes", false, "do not ask for confirmation if the scheme tolerates fewer failures")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		return setScheme(ctx, s, strings.Join(args, " "), o)
	})
}

func newSchemeWidthCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use:   "width by-size|full",
		Short: "Choose whether small objects have fewer data shards",
		Long: `With by-size, the default, a small object has one data shard per 64 KiB, but at least two. It needs
fewer disk operations, and takes more space. It has as many parity shards as any other object.

With full, all objects use the whole scheme, and the existing small objects are re-encoded.`,
		Example: "  holdfast admin scheme width full\n  holdfast admin scheme width by-size",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.SetSchemeWidth, admin.SchemeWidth{Width: strings.ToLower(args[0])}, func(settings operations.Settings) string {
			return "Width  " + formatSchemeWidth(settings.FullWidth)
		})
	})
}

func setScheme(ctx context.Context, s *session.Session, scheme string, o schemeSetOptions) error {
	plan, err := admin.PlanScheme.Call(ctx, s.Client, admin.SchemeRef{Scheme: scheme})
	if err != nil {
		return err
	}
	if !s.JSON && (plan.Changed || o.dryRun) {
		if printSchemePlan(s.Out, &plan); s.Out.Err() != nil { // do not apply a plan that was not shown
			return s.Out.Err()
		}
	}
	if o.dryRun {
		return s.PrintResult(&plan, "Dry run; no changes were made.")
	}
	if plan.Weaker && !o.yes && !s.JSON { // with --json, the server's error code reaches the script
		if err := confirmWeakerScheme(ctx, s, &plan); err != nil {
			return err
		}
		o.yes = true
	}
	result, err := admin.SetScheme.Call(ctx, s.Client, admin.SchemeChange{Scheme: scheme, AllowWeaker: o.yes})
	if err != nil {
		return err
	}
	message := "The scheme is now " + result.After.Scheme + "."
	if !plan.Changed {
		message = "The scheme is already " + result.After.Scheme + "."
	}
	if !o.wait && result.Count > 0 {
		message += ` To follow the re-encoding, run "holdfast admin scheme status --watch".`
	}
	if err := s.PrintResult(&result, "%s", display.Printable(message)); err != nil || !o.wait {
		return err
	}
	return waitForScheme(ctx, s, &result)
}

func confirmWeakerScheme(ctx context.Context, s *session.Session, plan *operations.SchemePlan) error {
	risk := display.Printable(fmt.Sprintf("scheme %s tolerates fewer failures than %s", plan.After.Scheme, plan.Before.Scheme))
	if !s.Prompt.IsInteractive() {
		return errors.New(risk + "; add --yes to confirm")
	}
	yes, err := s.Prompt.Ask(ctx, "The "+risk+". Change it?")
	if err == nil && !yes {
		return errors.New("canceled; no changes were made")
	}
	return err
}

// waitForScheme shows progress until the scheme change is complete. It returns an error if another
// change supersedes this one, or if all data that remains to be re-encoded is lost.
func waitForScheme(ctx context.Context, s *session.Session, plan *operations.SchemePlan) error {
	progress, want := s.NewProgressLine(), plan.After.Scheme
	defer progress.Finish()
	return s.WaitUntil(ctx, func(st *operations.Status) (bool, error) {
		switch {
		case st.Layout < plan.Layout || st.Schemes == nil: // the node has not seen the change yet
			return false, nil
		case st.Scheme != want:
			return false, errors.New(display.Printable(fmt.Sprintf("the scheme change to %s was superseded by a concurrent change to %s", want, st.Scheme)))
		case isBlockedByLostData(st):
			return false, fmt.Errorf(`cannot re-encode %s: too few shards are left; see "holdfast admin lost"`, formatObjectPartCount(st.Schemes.LeftCount))
		case s.JSON:
			return st.Schemes.Done, s.PrintJSON(st.Schemes)
		case st.Schemes.Done:
			progress.Show(display.Printable(fmt.Sprintf("All data is re-encoded, and each metadata group has %s.", display.Plural(st.Schemes.Replicas, "replica"))))
		default:
			progress.Show(display.Printable(formatReencoding(st)))
		}
		return st.Schemes.Done, nil
	})
}

// isBlockedByLostData reports whether a scheme change is complete except for unreadable data.
func isBlockedByLostData(st *operations.Status) bool {
	s := st.Schemes
	return s.GroupsLeft == 0 && s.LeftCount > 0 && s.LeftCount <= min(s.Failed+s.Waiting, st.Repair.LostData)
}

func printSchemePlan(w *display.Screen, p *operations.SchemePlan) {
	t := display.NewTable("", "BEFORE", "AFTER")
	row := func(name string, cell func(*operations.SchemeOutlook) string) {
		t.AddRow(name, cell(&p.Before), cell(&p.After))
	}
	tolerance := func(name string, pick func(*operations.MayFail) *operations.Tolerance) {
		if pick(&p.Before.MayFail) != nil && pick(&p.After.MayFail) != nil {
			row(name, func(o *operations.SchemeOutlook) string { return formatToleratedFailures(*pick(&o.MayFail)) })
		}
	}
	row("Scheme", func(o *operations.SchemeOutlook) string { return o.Scheme })
	tolerance("Drives that may fail", func(m *operations.MayFail) *operations.Tolerance { return &m.Drives })
	tolerance("Data drives that may fail", func(m *operations.MayFail) *operations.Tolerance { return m.DataDrives })
	tolerance("Nodes that may fail", func(m *operations.MayFail) *operations.Tolerance { return m.Nodes })
	tolerance("Zones that may fail", func(m *operations.MayFail) *operations.Tolerance { return m.Zones })
	row("Metadata replicas", func(o *operations.SchemeOutlook) string { return strconv.Itoa(o.Replicas) })
	row("Usable capacity", func(o *operations.SchemeOutlook) string { return display.Bytes(o.UsableBytes) })
	row("Usable and free", func(o *operations.SchemeOutlook) string { return display.Bytes(max(0, o.UsableFreeBytes)) })
	t.Print(w)
	if p.Count == 0 {
		fmt.Fprintf(w, "\nTo re-encode     nothing\n")
	} else {
		fmt.Fprintf(w, "\nTo re-encode     %s in %s, written as %s of shards\n", display.Bytes(p.Bytes), formatObjectPartCount(p.Count), display.Bytes(p.WriteBytes))
		fmt.Fprintf(w, "Temporary space  up to %s\n", display.Bytes(p.TemporaryBytes))
		fmt.Fprintf(w, "Time             %s at the rebalance rate, longer if the drives are slower\n", display.Duration(time.Duration(p.EtaSeconds)*time.Second))
	}
	display.PrintList(w, "Warnings", p.Warnings)
	fmt.Fprintln(w)
}

func formatToleratedFailures(t operations.Tolerance) string {
	if reads, writes := max(0, t.Reads), max(0, t.Writes); writes < reads {
		return fmt.Sprintf("%d for reads, %d for writes", reads, writes)
	}
	return strconv.Itoa(max(0, t.Reads))
}

func formatObjectPartCount(n int64) string {
	if n == 1 {
		return "1 object or part"
	}
	return display.Count(n) + " objects or parts"
}

func formatSchemeWidth(full bool) string {
	if full {
		return "full: all objects use the whole scheme"
	}
	return "by-size: small objects have fewer data shards"
}

// formatReencoding describes the work that remains until all data has the cluster's scheme.
func formatReencoding(st *operations.Status) string {
	s := st.Schemes
	var parts []string
	if s.LeftCount > 0 {
		parts = append(parts, fmt.Sprintf("%s in %s to re-encode", display.Bytes(s.LeftBytes), formatObjectPartCount(s.LeftCount)))
	}
	switch {
	case s.Done:
		return "nothing to re-encode"
	case st.Rebalance.Paused:
		parts = append(parts, "PAUSED")
	case s.EtaSeconds > 0:
		parts = append(parts, display.Rate(s.BytesPerSecond), "about "+display.Duration(time.Duration(s.EtaSeconds)*time.Second)+" left")
	case s.NoSpace > 0:
		parts = append(parts, display.Count(s.NoSpace)+" waiting for free space")
	case s.TooFewDrives > 0:
		parts = append(parts, display.Count(s.TooFewDrives)+" waiting for more drives")
	case s.Waiting > 0 || s.LeftCount > 0 && s.WriteScheme != "":
		parts = append(parts, "waiting for offline or full drives")
	}
	if s.Failed > 0 {
		parts = append(parts, display.Count(s.Failed)+" failed and will be retried")
	}
	if s.GroupsLeft > 0 {
		target := display.Plural(s.Replicas, "replica")
		if st.Metadata != nil && st.Metadata.WantedCopies > 0 {
			target += " or waiting for standbys"
		}
		parts = append(parts, fmt.Sprintf("%s changing to %s", display.Plural(s.GroupsLeft, "metadata group"), target))
	}
	if !s.Counted {
		parts = append(parts, "not all metadata groups have reported")
	}
	return strings.Join(parts, ", ")
}

// printSchemeSummary prints the lines about schemes in the output of "admin status".
func printSchemeSummary(w *display.Screen, st *operations.Status) {
	s := st.Schemes
	if s == nil {
		return
	}
	var amounts []string
	for _, d := range s.Data {
		text := display.Bytes(d.Bytes) + " at " + d.Scheme
		if d.State != operations.DataCurrent {
			text += " (" + d.State + ")"
		}
		amounts = append(amounts, text)
	}
	if len(amounts) > maxSummarySchemes {
		amounts = append(amounts[:maxSummarySchemes], `more in "holdfast admin scheme status"`)
	}
	if len(amounts) > 0 {
		w.PrintField("Data", strings.Join(amounts, ", "))
	}
	if !s.Done {
		w.PrintField("Re-encoding", formatReencoding(st))
	}
	printSchemeAdvice(w, s)
}

// maxSummarySchemes is the maximum number of schemes that "admin status" lists. Schemes with the
// least parity are listed first.
const maxSummarySchemes = 4

func printSchemeAdvice(w *display.Screen, s *operations.SchemeStatus) {
	if s.WriteScheme != "" {
		w.PrintField("Writes", "use "+s.WriteScheme+" until more drives are online")
	}
	if s.Suggested != "" {
		w.PrintField("Suggestion", fmt.Sprintf(`scheme %s %s: run "holdfast admin scheme set %[1]s"`, s.Suggested, s.Benefit))
	}
}

func printSchemes(w *display.Screen, st *operations.Status) {
	s := st.Schemes
	if s == nil {
		w.PrintField("Scheme", st.Scheme+`; to change it, first finish the upgrade ("holdfast admin upgrade")`)
		return
	}
	w.PrintField("Scheme", fmt.Sprintf("%s, with %s per metadata group", st.Scheme, display.Plural(s.Replicas, "replica")))
	w.PrintField("Width", formatSchemeWidth(s.FullWidth))
	w.PrintField("Re-encoding", formatReencoding(st))
	if s.LastError != "" {
		w.PrintField("Last error", s.LastError)
	}
	printSchemeAdvice(w, s)
	if len(s.Data) == 0 {
		return
	}
	t := display.NewTable("SCHEME", "STATE", ">OBJECTS OR PARTS", ">SIZE", ">ON DRIVES")
	for _, d := range s.Data {
		t.AddRow(d.Scheme, d.State, display.Count(d.Count), display.Bytes(d.Bytes), display.Bytes(d.StoredBytes))
	}
	fmt.Fprintln(w)
	t.Print(w)
}
