package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/revive"
	"holdfast/internal/plaintext"
	"holdfast/internal/wait"
	"holdfast/meta/replica"
)

// errLeaderlessGroups makes the command exit with a non-zero status after it has listed the
// metadata groups that have no leader.
var errLeaderlessGroups = errors.New("some metadata groups have no leader")

const (
	// restorePollInterval is how often the command checks whether a recovery has finished.
	restorePollInterval = 2 * time.Second
	// maxFailedPolls is the number of consecutive failed checks after which the command stops waiting.
	maxFailedPolls = 5
)

func newReviveCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revive",
		Short: "Recover metadata groups that have permanently lost quorum or are damaged",
		Long: `Use this command after losing more drives than the cluster can tolerate. A metadata group that has
lost a majority of its replicas cannot elect a leader. Its buckets and objects cannot be listed,
read or written, and nodes cannot start.

Without --confirm, the command shows the affected groups and the missing drives, and makes no
changes. If you can bring those drives back online, do that instead, and no data will be lost.

With --confirm and the code from that output, each group recovers from its most recent surviving
replica. If all metadata drives are lost, that is a standby on a data drive. Recent changes that
were stored only on the missing drives are lost. If such a drive returns, its metadata is
quarantined. All surviving nodes must run release 0.6.0 or later.

If no replica of a group is intact, the command finds the most recent stored copy: a badger.damaged
directory, a database whose Raft log was lost, a metadata backup, or a quarantined replica. It shows
the age of the copy, and whether later changes will be lost. If drives are offline with damaged
metadata, it first offers to set the damaged directories aside.

After a recovery that can lose changes, lifecycle rules and the deletion of orphan shards are paused
until you run "holdfast admin metadata acknowledge".

Exit status: 0 if all groups are available; 1 otherwise.`,
		Example: `  holdfast admin revive                          # show the missing drives and a confirmation code
  holdfast admin revive --confirm 5a1f0c…-3b…    # recover without those drives`,
	}
	code := cmd.Flags().String("confirm", "", "carry out the recovery; pass the `code` shown by a run without this flag")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		var l *revive.LossReport
		var err error
		if *code == "" {
			l, err = admin.FindLosses.Call(ctx, s.Client, admin.None{})
		} else {
			l, err = confirmRevival(ctx, s, *code)
		}
		if err != nil {
			return err
		}
		err = s.Print(l, func() { printReviveStatus(s.Out, l, *code != "") })
		if err == nil && l.Leaderless > 0 {
			return errLeaderlessGroups
		}
		return err
	})
}

// confirmRevival starts a recovery, and shows its progress until it has ended.
func confirmRevival(ctx context.Context, s *session.Session, code string) (*revive.LossReport, error) {
	line := s.NewProgressLine()
	defer line.Finish()
	stop := line.ShowElapsed("Recovering the metadata groups")
	report, err := admin.Revive.Call(ctx, s.Client, admin.Confirmation{Code: code})
	if stop(); err != nil {
		return nil, err
	}
	for failures := 0; report.Restoring; {
		line.Show(fmt.Sprintf("Recovering: %s online, %d of %d metadata groups have a leader", display.Plural(report.Drives, "drive"), report.Groups-report.Leaderless, report.Groups))
		if err := wait.Sleep(ctx, restorePollInterval); err != nil {
			return nil, err
		}
		if next, err := admin.FindLosses.Call(ctx, s.Client, admin.None{}); err == nil {
			report, failures = next, 0
		} else if failures++; failures == maxFailedPolls {
			return nil, fmt.Errorf("cannot check the progress of the recovery; run the command again without --confirm: %w", err)
		}
	}
	return report, nil
}

func printReviveStatus(w *display.Screen, report *revive.LossReport, revived bool) {
	if report.RestoreError != "" {
		fmt.Fprintf(w, "The last recovery did not finish: %s\n\n", report.RestoreError)
	}
	switch {
	case report.Restoring:
		fmt.Fprintf(w, "A recovery is in progress. %d of %d metadata groups have no leader yet.\n", report.Leaderless, report.Groups)
	case len(report.Lost) == 0 && report.Leaderless > 0:
		fmt.Fprintf(w, "%d of %d metadata groups currently have no leader, but have enough replicas to elect one. Wait a minute and check again.\n", report.Leaderless, report.Groups)
	case len(report.Lost) == 0 && revived:
		fmt.Fprintln(w, "All metadata groups have a leader, and the rebuild has started. \"holdfast admin status\" shows the\nremaining steps; see \"After a recovery\" in docs/recover/lost-drives.md.")
	case len(report.Lost) == 0 && len(report.Corrupt) > 0:
		fmt.Fprintf(w, "All %d metadata groups have a leader.\n", report.Groups)
	case len(report.Lost) == 0:
		fmt.Fprintf(w, "All %d metadata groups have a leader. There is nothing to do.\n", report.Groups)
	case len(report.Damaged) > 0 && (report.Code == "" || !slices.ContainsFunc(report.Lost, func(g revive.LostGroup) bool { return g.Restore != nil })):
		printDamagedDrives(w, report)
	default:
		printLostGroups(w, report)
	}
	if len(report.Corrupt) > 0 && len(report.Damaged) == 0 && !report.Restoring {
		printCorruptDrives(w, report)
	}
}

func printCorruptDrives(w io.Writer, report *revive.LossReport) {
	fmt.Fprint(w, "\nThese drives are online, but have damaged metadata:\n\n")
	for _, text := range report.Corrupt {
		fmt.Fprintf(w, "  %s\n", text)
	}
	fmt.Fprintf(w, `
They are repaired automatically if healthy copies exist. Otherwise you can set the damaged directories
aside, and recover from stored copies. THE GROUPS ARE UNAVAILABLE UNTIL THEN, and a damaged group needs
a metadata backup, so first copy the objects that are still readable. To continue, run:

  holdfast admin revive --confirm %s
`, plaintext.ShellWord(report.SetAsideCode, "CODE"))
}

func printDamagedDrives(w io.Writer, report *revive.LossReport) {
	fmt.Fprintf(w, "%d of %d metadata groups have lost quorum. These drives are offline because of damaged metadata:\n\n", len(report.Lost), report.Groups)
	for _, text := range report.Damaged {
		fmt.Fprintf(w, "  %s\n", text)
	}
	fmt.Fprintln(w, "\nA recovery without them would lose the changes that they still hold. To abandon a drive anyway,\nunmount it and restart its node.")
	if report.SetAsideCode == "" {
		fmt.Fprintln(w, "Otherwise, upgrade the nodes to release 0.6.0 or later, and run this command again.")
		return
	}
	fmt.Fprintf(w, `
The next step appends ".damaged" to the name of each damaged directory, reopens the drives, and shows
what can be recovered. It deletes nothing. Fix any hardware problem first, and then run:

  holdfast admin revive --confirm %s
`, plaintext.ShellWord(report.SetAsideCode, "CODE"))
}

func printLostGroups(w *display.Screen, report *revive.LossReport) {
	fmt.Fprintf(w, "%d of %d metadata groups have lost quorum and are unavailable. %s responded.\n\n",
		len(report.Lost), report.Groups, display.Plural(int64(report.Drives), "drive"))
	t := display.NewTable("MISSING DRIVE", "NODE", "PATH")
	for _, d := range report.Missing {
		t.AddRow(d.ID.String(), cmp.Or(d.Node, "-"), cmp.Or(d.Path, "-"))
	}
	if len(report.Missing) > 0 {
		t.Print(w)
		fmt.Fprintln(w)
	}
	t = display.NewTable("GROUP", ">REPLICAS LEFT", "RECOVERABLE")
	recoverable, standbys, rollbacks, refills := 0, 0, 0, 0
	for _, g := range report.Lost {
		can := "no: no usable copy was found on the online drives"
		if g.Restore != nil {
			can = describeRestore(g.Restore, time.Now())
			if recoverable++; g.Restore.Rollback {
				rollbacks++
			} else {
				refills++
			}
		}
		if !g.From.IsZero() {
			can = "yes, from a replica" + formatAge(g.LastChange, time.Now())
			recoverable++
		}
		if g.FromStandby {
			can = "yes, from a standby" + formatAge(g.LastChange, time.Now())
			standbys++
		}
		t.AddRow(strconv.FormatUint(uint64(g.Number), 10), fmt.Sprintf("%d of %d", g.Left, g.Replicas), can)
	}
	t.Print(w)
	if printSourceProblems(w, report); report.Cause != "" {
		fmt.Fprintf(w, "\nCause: %s.\n", report.Cause)
	}
	if rollbacks > 0 {
		fmt.Fprint(w, `
A rollback loses all changes made after the copy was written, EVEN IF THEY WERE ACKNOWLEDGED. Deleted
objects are listed again. A rollback of group 0 also reverts buckets, users, keys and policies. The
replicas that it replaces are kept for "holdfast rescue".
`)
	}
	if standbys > 0 {
		fmt.Fprint(w, `
A standby is a copy on a data drive that normally lags by a few seconds. Recovering from a standby
loses the writes and deletions that it had not received, EVEN IF THEY WERE ACKNOWLEDGED.
`)
	}
	switch {
	case recoverable == 0:
		fmt.Fprintln(w, "\nStart all nodes and mount all drives. If a drive is offline because its metadata is damaged, see\n\"Damaged metadata\" in docs/recover/lost-drives.md.")
		return
	case recoverable == refills:
		fmt.Fprintln(w, "\nThis recovery discards no changes and abandons no drives. To start it, run:")
	case len(report.Missing) == 0:
		fmt.Fprintln(w, "\nFirst make sure that all nodes are running and all drives are online, because they may hold newer\nmetadata. Then run:")
	default:
		fmt.Fprint(w, `
If you can bring the missing drives back online, do that, and no data will be lost. If a drive is
offline because its metadata is damaged, first see "Damaged metadata" in docs/recover/lost-drives.md.

If they are permanently lost, the groups can recover without them. Recent changes that were stored
only on those drives will be lost. First make sure that all surviving nodes are running, because the
drives of stopped nodes are also listed as missing, and that the other nodes are powered off. Then run:
`)
	}
	fmt.Fprintf(w, "\n  holdfast admin revive --confirm %s\n", plaintext.ShellWord(report.Code, "CODE"))
}

func describeRestore(plan *revive.Restore, now time.Time) string {
	s := &plan.Source
	name := s.Path
	switch s.Kind {
	case replica.Backup:
		name = "a backup"
	case replica.StoppedReplica:
		name = "the last flush of drive " + s.Drive.String()
	case replica.KeptReplica:
		name = "the kept replica on drive " + s.Drive.String()
	}
	name += formatAge(s.Time, now)
	if plan.Rollback {
		return "yes, by a rollback to " + name
	}
	return "yes, from " + name + " and the Raft log"
}

// formatAge returns the time and age of a source in parentheses, with a leading space.
func formatAge(written, now time.Time) string {
	if written.IsZero() {
		return " (age unknown)"
	}
	return fmt.Sprintf(" (%s UTC, %s old)", written.UTC().Format(time.DateTime), max(0, now.Sub(written)).Round(time.Second))
}

func printSourceProblems(w io.Writer, report *revive.LossReport) {
	if n := len(report.Unsearched); n > 0 {
		fmt.Fprintf(w, "\nThe search for stored copies is not complete on %s. Run this command again in a minute. Nodes\n"+
			"that run release 0.4.0 or older cannot be searched.\n", display.Plural(int64(n), "drive"))
	}
	if len(report.Unusable) == 0 {
		return
	}
	fmt.Fprintln(w, "\nThese copies cannot be used. \"holdfast rescue\" can read their intact parts. If an error was\ntemporary, restart the node to retry the copy.")
	for _, s := range report.Unusable {
		fmt.Fprintf(w, "  %s: %s\n", cmp.Or(s.Path, "drive "+s.Drive.String()), s.Error)
	}
}
