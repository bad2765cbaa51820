package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cluster/revive"
	"holdfast/internal/plaintext"
)

// errLeaderlessGroups makes the command exit with a non-zero status after it has listed the
// metadata groups that have no leader.
var errLeaderlessGroups = errors.New("some metadata groups have no leader")

func (cli *adminCLI) newReviveCmd() *cobra.Command {
	var code string
	cmd := &cobra.Command{
		Use:   "revive",
		Short: "Recover metadata groups that have permanently lost quorum",
		Long: `Use this command after losing more drives than the cluster can tolerate. A metadata group that has
lost a majority of its replicas cannot elect a leader. Its buckets and objects cannot be listed,
read or written, and nodes cannot start.

Without --confirm, the command shows the affected groups and the missing drives, and makes no
changes. If you can bring those drives back online, do that instead, and no data will be lost.

With --confirm and the code from that output, each group recovers from its most recent surviving
replica. If all metadata drives are lost, that is a standby on a data drive. Recent changes that
were stored only on the missing drives are lost. Erase or destroy the missing drives, and never
reconnect them to the cluster.

Exit status: 0 if all groups are available; 1 otherwise.`,
		Example: `  holdfast admin revive                          # show the missing drives and a confirmation code
  holdfast admin revive --confirm 5a1f0c…-3b…    # recover without those drives`,
		Args: cobra.NoArgs,
		RunE: cli.withSession(func(ctx context.Context, s *session, _ []string) error {
			var l revive.LossReport
			var err error
			if code == "" {
				err = s.client.get(ctx, "metadata", nil, &l)
			} else {
				if !s.json {
					fmt.Fprintln(s.out, "Recovering the metadata groups. This can take up to a minute.")
				}
				err = s.client.post(ctx, "metadata/revive", url.Values{"code": {code}}, &l)
			}
			if err != nil {
				return err
			}
			if s.json {
				err = s.printJSON(&l)
			} else {
				err = printReviveStatus(s.out, &l, code != "")
			}
			if err == nil && l.Leaderless > 0 {
				return errLeaderlessGroups
			}
			return err
		}),
	}
	cmd.Flags().StringVar(&code, "confirm", "", "mark the missing drives as lost; pass the `code` shown by a run without this flag")
	return cmd
}

func printReviveStatus(out io.Writer, report *revive.LossReport, revived bool) error {
	w, flush := newScreen(out).buffered()
	switch {
	case len(report.Lost) == 0 && report.Leaderless > 0:
		fmt.Fprintf(w, "%d of %d metadata groups currently have no leader, but have enough replicas to elect one. Wait a minute and check again.\n", report.Leaderless, report.Groups)
	case len(report.Lost) == 0 && revived:
		fmt.Fprintln(w, "All metadata groups have a leader, and the rebuild has started. Check \"holdfast admin status\", add drives if too few remain, and remove the lost nodes and drives.")
	case len(report.Lost) == 0:
		fmt.Fprintf(w, "All %d metadata groups have a leader. There is nothing to do.\n", report.Groups)
	default:
		printLostGroups(w, report)
	}
	return flush()
}

func printLostGroups(w io.Writer, report *revive.LossReport) {
	fmt.Fprintf(w, "%d of %d metadata groups have lost quorum and are unavailable. %s responded.\n\n", len(report.Lost), report.Groups, pluralize(int64(report.Drives), "drive"))
	t := newTable("MISSING DRIVE", "NODE", "PATH")
	for _, d := range report.Missing {
		t.addRow(d.ID.String(), cmp.Or(d.Node, "-"), cmp.Or(d.Path, "-"))
	}
	_ = t.write(w) // w is buffered, so writing cannot fail
	fmt.Fprintln(w)
	t = newTable("GROUP", ">REPLICAS LEFT", "RECOVERABLE")
	recoverable, standbys := 0, 0
	for _, g := range report.Lost {
		can := "no: all its metadata is lost"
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
		t.addRow(strconv.FormatUint(uint64(g.Number), 10), fmt.Sprintf("%d of %d", g.Left, g.Replicas), can)
	}
	_ = t.write(w)
	if standbys > 0 {
		fmt.Fprint(w, `
A standby is a copy on a data drive that normally lags by a few seconds. Recovering from a standby
loses the writes and deletions that it had not received, EVEN IF THEY WERE ACKNOWLEDGED. Afterward,
run "holdfast admin scrub start" to find restored objects whose data was already deleted.
`)
	}
	if recoverable > 0 {
		fmt.Fprintf(w, `
If you can bring the missing drives back online, do that, and no data will be lost.

If they are permanently lost, the groups can recover without them. Recent changes that were stored
only on those drives will be lost, and you must never reconnect the drives. First make sure that all
surviving nodes are running, because the drives of stopped nodes are also listed as missing. Then
run:

  holdfast admin revive --confirm %s
`, plaintext.ShellWord(report.Code, "CODE"))
	}
}
