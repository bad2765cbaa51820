package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"holdfast/cluster/revive"
	"holdfast/internal/shell"
)

// errLeaderlessGroups makes the command exit with a non-zero status after it has reported metadata
// groups without a leader.
var errLost = errors.New("some metadata groups have no leader")

func (f *adminFlags) newRevive() *cobra.Command {
	var code string
	cmd := &cobra.Command{
		Use:   "revive",
		Short: "Let the metadata go on after most of its replicas were lost for good",
		Long: `For the day on which more drives are gone than the cluster survives. Metadata groups that have lost most of their replicas find no
leader: their buckets and objects cannot be listed, read or written, and nodes do not start.

Without --confirm, the command shows which groups these are and which drives are missing, and changes nothing. If these drives can
come back, bring them back: then nothing is lost.

With --confirm and the code that the command has shown, each group goes on from its newest replica that is left. This gives up the
last changes that only missing drives had. Destroy the missing drives, or erase them: never connect them to the cluster again.

Exit status: 0 if all groups work; 1 if some do not.`,
		Example: `  holdfast admin revive                          # shows what is missing, and a code
  holdfast admin revive --confirm 5a1f0c…-3b…    # gives these drives up`,
		Args: cobra.NoArgs,
		RunE: f.run(func(ctx context.Context, s *session, _ []string) error {
			var l revive.Losses
			var err error
			if code == "" {
				err = s.client.look(ctx, "metadata", nil, &l)
			} else {
				if !s.json {
					fmt.Fprintln(s.out, "Letting the groups go on. This takes up to a minute.")
				}
				err = s.client.change(ctx, "metadata/revive", url.Values{"code": {code}}, &l)
			}
			if err != nil {
				return err
			}
			if s.json {
				err = s.printJSON(&l)
			} else {
				err = printLosses(s.out, &l, code != "")
			}
			if err == nil && l.Leaderless > 0 {
				return errLost
			}
			return err
		}),
	}
	cmd.Flags().StringVar(&code, "confirm", "", "`code` that the command has shown: give up the drives that are missing")
	return cmd
}

func printLosses(out io.Writer, l *revive.Losses, revived bool) error {
	var w bytes.Buffer
	switch {
	case len(l.Lost) == 0 && l.Leaderless > 0:
		fmt.Fprintf(&w, "%d of %d metadata groups have no leader now. They have replicas enough to elect one: wait a minute, and look again.\n", l.Leaderless, l.Groups)
	case len(l.Lost) == 0 && revived:
		fmt.Fprintln(&w, "All metadata groups have a leader. The rebuild has started: see \"holdfast admin status\", and add drives if too few are left. Remove the nodes and drives that are gone.")
	case len(l.Lost) == 0:
		fmt.Fprintf(&w, "All %d metadata groups have a leader. There is nothing to do.\n", l.Groups)
	default:
		losses(&w, l)
	}
	_, err := out.Write(w.Bytes())
	return err
}

func losses(w *bytes.Buffer, l *revive.Losses) {
	fmt.Fprintf(w, "%d of %d metadata groups have lost most of their replicas, and do not work. %s respond.\n\n", len(l.Lost), l.Groups, plural(int64(l.Drives), "drive"))
	t := newTable("MISSING DRIVE", "NODE", "PATH")
	for _, d := range l.Missing {
		t.add(d.ID.String(), cmp.Or(d.Node, "-"), cmp.Or(d.Path, "-"))
	}
	_ = t.write(w) // writing to a bytes.Buffer cannot fail
	w.WriteString("\n")
	t = newTable("GROUP", ">REPLICAS LEFT", "CAN GO ON")
	able := 0
	for _, g := range l.Lost {
		can := "no: all its metadata is lost"
		if !g.From.IsZero() {
			can = "yes"
			able++
		}
		t.add(strconv.FormatUint(uint64(g.Number), 10), fmt.Sprintf("%d of %d", g.Left, g.Replicas), can)
	}
	_ = t.write(w)
	if able > 0 {
		fmt.Fprintf(w, `
If the missing drives can come back, bring them back: then nothing is lost.
If they are gone for good, the groups can go on without them. What only they had is given up: the last changes before the loss. Never
connect them again. Wait until all other nodes run: those that do not are in the list, too. To do this, run:

  holdfast admin revive --confirm %s
`, shell.Word(l.Code, "CODE"))
	}
}
