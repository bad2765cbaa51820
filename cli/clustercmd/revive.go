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

// restorePollInterval is how often the command checks whether a restore has finished.
const restorePollInterval = 2 * time.Second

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
were stored only on the missing drives are lost. Erase or destroy the missing drives, and never
reconnect them to the cluster.

If no replica of a group is intact, the command finds the most recent stored copy: a badger.damaged
directory, a database whose Raft log was lost, or a metadata backup. It shows the age of the copy,
and whether later changes will be lost.

Exit status: 0 if all groups are available; 1 otherwise.`,
		Example: `  holdfast admin revive                          # show the missing drives and a confirmation code
  holdfast admin revive --confirm 5a1f0c…-3b…    # recover without those drives`,
	}
	code := cmd.Flags().String("confirm", "", "mark the missing drives as lost; pass the `code` shown by a run without this flag")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		var l *revive.LossReport
		var err error
		if *code == "" {
			l, err = admin.FindLosses.Call(ctx, s.Client, admin.None{})
		} else {
			if !s.JSON {
				fmt.Fprintln(s.Out, "Recovering the metadata groups. This takes up to a minute, or longer if stored copies must be read.")
			}
			l, err = admin.Revive.Call(ctx, s.Client, admin.Confirmation{Code: *code})
			for err == nil && l.Restoring {
				if err = wait.Sleep(ctx, restorePollInterval); err == nil {
					l, err = admin.FindLosses.Call(ctx, s.Client, admin.None{})
				}
			}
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
		fmt.Fprintln(w, "All metadata groups have a leader, and the rebuild has started. Check \"holdfast admin status\", add drives if too few remain, and remove the lost nodes and drives.")
	case len(report.Lost) == 0:
		fmt.Fprintf(w, "All %d metadata groups have a leader. There is nothing to do, unless \"holdfast admin status\" keeps\nreporting corrupt metadata. In that case, see \"Damaged metadata\" in docs/recover/lost-drives.md.\n", report.Groups)
	case len(report.Damaged) > 0 && (report.Code == "" || !slices.ContainsFunc(report.Lost, func(g revive.LostGroup) bool { return g.Restore != nil })):
		printDamagedDrives(w, report)
	default:
		printLostGroups(w, report)
	}
}

func printDamagedDrives(w io.Writer, report *revive.LossReport) {
	fmt.Fprintf(w, "%d of %d metadata groups have lost quorum. These drives are offline because of damaged metadata:\n\n", len(report.Lost), report.Groups)
	for _, text := range report.Damaged {
		fmt.Fprintf(w, "  %s\n", text)
	}
	fmt.Fprint(w, `
A recovery without them would lose the changes that they still hold. Stop their nodes, append
".damaged" to the name of each damaged directory, start the nodes and run this command again. See
"Damaged metadata" in docs/recover/lost-drives.md. To give up on a drive instead, unmount it and restart its node.
`)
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
			can = "yes"
			recoverable++
		}
		if g.FromStandby {
			can = "yes, from a standby"
			if standbys++; !g.LastChange.IsZero() {
				can += " with the changes until " + g.LastChange.UTC().Format(time.DateTime) + " UTC"
			}
		}
		t.AddRow(strconv.FormatUint(uint64(g.Number), 10), fmt.Sprintf("%d of %d", g.Left, g.Replicas), can)
	}
	t.Print(w)
	printSourceProblems(w, report)
	if rollbacks > 0 {
		fmt.Fprint(w, `
A rollback loses all changes made after the copy was written, EVEN IF THEY WERE ACKNOWLEDGED. Deleted
objects are listed again. A rollback of group 0 also reverts buckets, users, keys and policies. It deletes
what remains of the newer metadata, so first copy the "badger" and "raft" directories of all drives
if you may need "holdfast rescue". Then follow "After a rollback" in docs/recover/lost-drives.md.
`)
	}
	if standbys > 0 {
		fmt.Fprint(w, `
A standby is a copy on a data drive that normally lags by a few seconds. Recovering from a standby
loses the writes and deletions that it had not received, EVEN IF THEY WERE ACKNOWLEDGED. Afterward,
run "holdfast admin scrub start" to find restored objects whose data was already deleted.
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
only on those drives will be lost, and you must never reconnect the drives. First make sure that all
surviving nodes are running, because the drives of stopped nodes are also listed as missing. Then
run:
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
		name = "the last flush of drive " + s.Drive.String() + " (age unknown)"
	}
	if !s.Time.IsZero() {
		name += fmt.Sprintf(" (%s UTC, %s old)", s.Time.UTC().Format(time.DateTime), max(0, now.Sub(s.Time)).Round(time.Second))
	}
	if plan.Rollback {
		return "yes, by a rollback to " + name
	}
	return "yes, from " + name + " and the Raft log"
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
