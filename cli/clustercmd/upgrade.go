package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
)

// errUnsafeToStop is returned by "admin upgrade status" if no node can be stopped safely, so that
// the command exits with a non-zero status.
var errUnsafeToStop = errors.New("no node can be stopped safely at this time")

func newUpgradeCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("upgrade", "Upgrade the nodes one by one, without downtime",
		`Nodes running two consecutive releases are compatible, so you can upgrade a cluster without
downtime. For each node:

  1. Wait until "holdfast admin upgrade status" succeeds.
  2. Stop the node and start it with the new version.

Some new features remain disabled until all nodes run the new version and the upgrade is finished.
Until then, you can roll back any node to the old version. To finish the upgrade, run
"holdfast admin upgrade finish". Otherwise, it finishes automatically one day after the last node
was upgraded.`,
		`  until holdfast admin upgrade status; do sleep 5; done
  holdfast admin upgrade finish`,
		cli.Command(&cobra.Command{
			Use:   "status",
			Short: "Show each node's version, the next step, and whether it is safe to stop a node",
			Long: `Shows each node's version and supported protocol levels, the next step, and whether it is safe to
stop a node now.

Exit status: 0 if you can stop any one node now; 1 if you cannot, or if no node responds.`,
			Example: `  holdfast admin upgrade status
  holdfast admin upgrade status --json | jq -r .step`,
		}, func(ctx context.Context, s *session.Session, _ []string) error {
			u, err := admin.GetUpgrade.Call(ctx, s.Client, admin.None{})
			if err != nil {
				return err
			}
			if err := s.Print(&u, func() { printUpgradeStatus(s.Out, &u) }); err != nil {
				return err
			}
			if !u.MayStop {
				return errUnsafeToStop
			}
			return nil
		}), cli.Command(&cobra.Command{
			Use:   "finish",
			Short: "Enable the new version's features; nodes cannot be rolled back afterward",
			Long: `Raises the cluster's protocol level to the highest level that all nodes support. From then on, nodes
with older versions cannot join. Fails if any node, even a stopped one, still has an older version.`,
			Example: "  holdfast admin upgrade finish",
		}, func(ctx context.Context, s *session.Session, _ []string) error {
			return session.Report(ctx, s, admin.FinishUpgrade, admin.None{}, func(done operations.FinishResult) string {
				if !done.Changed {
					return fmt.Sprintf("Nothing to finish: the cluster already uses protocol level %d, the highest that all nodes support.", done.Level)
				}
				return fmt.Sprintf("The cluster now uses protocol level %d.", done.Level)
			})
		}))
}

func printUpgradeStatus(w *display.Screen, u *operations.Upgrade) {
	t := display.NewTable("NODE", "HEALTH", "VERSION", ">LEVELS", "UPGRADED")
	for _, n := range u.Nodes {
		health, levels := "ok", "none"
		if !n.Alive {
			health = "UNREACHABLE"
		}
		if n.MaxLevel > 0 {
			levels = strconv.FormatUint(uint64(n.MinLevel), 10)
			if n.MaxLevel > n.MinLevel {
				levels += "-" + strconv.FormatUint(uint64(n.MaxLevel), 10)
			}
		}
		t.AddRow(n.Name, health, n.Version, levels, display.OptionalTimestamp(n.Replaced))
	}
	t.Print(w)
	fmt.Fprintf(w, "\nProtocol level %d. Next: %s.\n", u.Level, u.Advice)
	switch {
	case u.MayStop && u.WritesPause:
		fmt.Fprintln(w, "You can stop one node now, but writes will fail until it is back, because too few drives remain.")
	case u.MayStop:
		fmt.Fprintln(w, "You can stop one node now. Reads and writes continue.")
	default:
		display.PrintList(w, "Do not stop a node now:", u.Wait)
	}
}
