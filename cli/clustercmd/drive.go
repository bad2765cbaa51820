package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
)

func newDriveCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("drive", "Add, drain and remove drives",
		`Adds drives to a node, drains drives (moves their data to other drives), and removes drives from the
cluster.

To replace a working drive, add the new drive, drain the old one, and then unplug it. The cluster
keeps full redundancy throughout.

To replace a failed drive, mount an empty drive at the same path and restart the node.`,
		`  holdfast admin drive add /mnt/g --node node2
  holdfast admin drive drain node2:/mnt/a --wait
  holdfast admin drive remove 3fa2b1c0 --force      # the drive has failed permanently`,
		newDriveAddCmd(cli), newDrainCmd(cli, "drive", admin.DrainDrive), newUndrainCmd(cli, "drive", admin.UndrainDrive),
		newRemoveCmd(cli, "drive", admin.RemoveDrive, admin.LoseDrive),
		newStatusListCmd(cli, "drive", driveTable, func(s *operations.Status) any { return s.Drives }))
}

func newNodeCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("node", "Drain and remove nodes",
		`Drains all drives of a node (moves their data to other nodes), and removes nodes from the cluster.
To add a node, start it with --join.`,
		`  holdfast admin node drain node4 --wait
  holdfast admin node remove node4
  holdfast admin node remove node4 --force      # the node has failed permanently`,
		newDrainCmd(cli, "node", admin.DrainNode), newUndrainCmd(cli, "node", admin.UndrainNode),
		newRemoveCmd(cli, "node", admin.RemoveNode, admin.LoseNode),
		newStatusListCmd(cli, "node", nodeTable, func(s *operations.Status) any { return s.Nodes }))
}

// newStatusListCmd returns a "list" command that prints only the node table or the drive table of
// "admin status".
func newStatusListCmd(cli *session.CLI, kind string, buildTable func(*operations.Status, statusOptions) *display.Table, jsonValue func(*operations.Status) any) *cobra.Command {
	var l statusOptions
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the " + kind + "s, as in \"holdfast admin status\"",
		Example: "  holdfast admin " + kind + " list\n" +
			"  holdfast admin " + kind + " list --json | jq -r '.[].id'",
	}
	cmdline.BoolVar(cmd.Flags(), &l.all, "all", false, "also show "+kind+"s that have left the cluster")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		return s.PollStatus(ctx, false, func(st *operations.Status) (bool, error) {
			return true, s.Print(jsonValue(st), func() { buildTable(st, l).Print(s.Out) })
		})
	})
}

func newDriveAddCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add PATH",
		Short: "Add a drive to a running node",
		Long: `Adds PATH, an absolute path on the node, as a new drive. The directory must be empty or not exist
yet. The cluster immediately starts moving data to the new drive.

If the directory is on the system disk or shares a file system with another drive, the command
prints a warning and, in a terminal, asks for confirmation. Without an answer, it continues after one
minute.

Also add the directory to the node's --data setting, so that the node finds it after a restart.`,
		Example: `  holdfast admin drive add /mnt/g                   # on the node at --endpoint
  holdfast admin drive add /mnt/g --node node2`,
	}
	skipConfirm := cmdline.Bool(cmd, "yes", "skip the warning and confirmation prompt about the directory's location")
	node := cmd.Flags().String("node", "", "name or ID of the `node` that has the directory (default: the node at --endpoint, if there is only one)")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		// There is no default node when several endpoints are configured, because any of them
		// might handle the request.
		if *node == "" && len(s.Client.Endpoints) > 1 {
			return errors.New("--node is required with multiple endpoints: set it to the node that has the directory")
		}
		dir := admin.DrivePath{Node: *node, Path: args[0]}
		if !*skipConfirm {
			if err := confirmDriveLocation(ctx, s, dir); err != nil {
				return err
			}
		}
		return session.Report(ctx, s, admin.AddDrive, dir, formatChange)
	})
}

// newDrainCmd returns the "drive drain" or "node drain" command, depending on kind.
func newDrainCmd[R admin.DriveRef | admin.NodeRef](cli *session.CLI, kind string, drain admin.Endpoint[R, operations.Change]) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain " + strings.ToUpper(kind),
		Short: "Move all data off a " + kind + " so that it can be removed",
		Long: `Moves all data to other drives while the cluster continues to serve requests. Fails if too few
drives would remain. Once the state is "retired", you can remove the hardware.

The drain runs in the cluster. With --wait, the command shows progress until the drain is complete.
If you interrupt the command, the drain continues; run the command again to follow its progress.`,
		Example: "  holdfast admin " + kind + " drain " + argExample(kind) + " --wait\n" +
			"  holdfast admin " + kind + " drain " + argExample(kind) + "\n" +
			"  holdfast admin " + kind + " undrain " + argExample(kind) + "          # cancel the drain",
	}
	wait := cmdline.Bool(cmd, "wait", "show progress and wait until the drain is complete")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		c, err := drain.Call(ctx, s.Client, R(admin.DriveRef{Name: args[0]}))
		if err == nil {
			err = s.PrintResult(&c, "%s", formatChange(c))
		}
		if err != nil || !*wait {
			return err
		}
		return waitForDrain(ctx, s, &c)
	})
}

func newUndrainCmd[R admin.DriveRef | admin.NodeRef](cli *session.CLI, kind string, undrain admin.Endpoint[R, operations.Change]) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use:     "undrain " + strings.ToUpper(kind),
		Short:   "Cancel the drain of a " + kind,
		Long:    "Cancels a drain. The cluster uses the " + kind + " again and moves data back to it.",
		Example: "  holdfast admin " + kind + " undrain " + argExample(kind),
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, undrain, R(admin.DriveRef{Name: args[0]}), formatChange)
	})
}

func newRemoveCmd[R admin.DriveRemoval | admin.NodeRemoval, L admin.DriveLoss | admin.NodeLoss](
	cli *session.CLI, kind string, remove admin.Endpoint[R, operations.Change], lose admin.Endpoint[L, operations.Change],
) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove " + strings.ToUpper(kind),
		Short: "Permanently remove a " + kind + " from the cluster",
		Long: `Removes a drained ` + kind + `. Fails if it still holds data.

If the ` + kind + ` has failed permanently, use --force.
The cluster then immediately rebuilds its data on other drives. Even with --force, the command fails
if it finds data that would be lost, and warns if there are too many objects to check them all. If
that data is already lost because too many drives have failed, confirm the loss by passing the
cluster ID to --lose-data.

Drives that the cluster has already marked as lost are not checked. Keep them until full redundancy
is restored.`,
		Example: "  holdfast admin " + kind + " remove " + argExample(kind) + "\n" +
			"  holdfast admin " + kind + " remove " + argExample(kind) + " --force",
	}
	force := cmdline.Bool(cmd, "force", "remove it even if it holds data; the data is rebuilt on other drives")
	cluster := cmd.Flags().String("lose-data", "", "remove it even if data is permanently lost; pass the cluster `ID` to confirm")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		if *cluster != "" {
			return session.Report(ctx, s, lose, L(admin.DriveLoss{Name: args[0], Cluster: *cluster}), formatChange)
		}
		return session.Report(ctx, s, remove, R(admin.DriveRemoval{Name: args[0], Force: *force}), formatChange)
	})
}

func argExample(kind string) string {
	if kind == "drive" {
		return "node1:/mnt/a"
	}
	return "node4"
}

// formatChange describes the result of a drive or node operation, with any warnings.
func formatChange(c operations.Change) string {
	return strings.Join(append([]string{c.Message}, c.Warnings...), "\nNote: ")
}

// waitForDrain shows the progress of a drive or node drain until it finishes.
func waitForDrain(ctx context.Context, s *session.Session, change *operations.Change) error {
	d := &drainTracker{kind: change.What, id: change.ID}
	line := s.NewProgressLine()
	defer line.Finish()
	return s.WaitUntil(ctx, func(st *operations.Status) (bool, error) {
		text, end, err := d.update(st)
		return end, cmp.Or(s.Print(d.latest, func() { line.Show(text) }), err)
	})
}

// drainTracker tracks the progress of a drive or node drain across status polls.
type drainTracker struct {
	kind, id   string
	started    bool // a poll has shown that the drain started
	earlyPolls int  // number of polls before the drain was seen to start
	bytes      display.RateEstimator
	latest     DrainProgress
}

// maxEarlyPolls is the number of status polls to wait for a new drain to appear. After that, the
// drain is considered canceled. The wait is needed because the polled node may lag behind the node
// that accepted the drain request.
const maxEarlyPolls = 5

// DrainProgress is the JSON form of a drain's progress.
type DrainProgress struct {
	What           string `json:"what"`
	ID             string `json:"id"`
	Done           bool   `json:"done"`
	Counted        bool   `json:"counted"`
	ShardsLeft     int64  `json:"shards_left"`
	BytesLeft      int64  `json:"bytes_left"`
	ReplicasLeft   int64  `json:"replicas_left"`
	BytesPerSecond int64  `json:"bytes_per_second,omitempty"`
	EtaSeconds     int64  `json:"eta_seconds,omitempty"`
}

// update records the drain's progress from st. It returns a progress message and reports whether
// the drain has ended.
func (d *drainTracker) update(st *operations.Status) (message string, done bool, err error) {
	current := DrainProgress{What: d.kind, ID: d.id, Counted: true}
	defer func() { d.latest = current }()
	left, staying, gone := 0, 0, 0
	for i := range st.Drives {
		v := &st.Drives[i]
		if d.kind == "drive" && v.ID != d.id || d.kind == "node" && v.Node != d.id {
			continue
		}
		switch v.State {
		case operations.StateRetired:
		case operations.StateDraining:
			left++
			if v.ShardsLeft == nil || v.BytesLeft == nil || v.ReplicasLeft == nil {
				current.Counted = false
				continue
			}
			current.ShardsLeft += *v.ShardsLeft
			current.BytesLeft += *v.BytesLeft
			current.ReplicasLeft += *v.ReplicasLeft
		case operations.StateGone:
			if d.kind == "drive" {
				return "", true, fmt.Errorf("the drive failed before the drain was complete; its data is being rebuilt on other drives (see \"holdfast admin repair status\")")
			}
			gone++
		default:
			staying++
		}
	}
	if staying > 0 {
		if d.earlyPolls++; d.started || d.earlyPolls > maxEarlyPolls {
			return "", true, errors.New("the drain was canceled by another command")
		}
		current.Counted = false
		return "waiting for the node to start the drain", false, nil
	}
	d.started = true
	switch {
	case left == 0 && gone > 0:
		return display.Plural(int64(gone), "drive") + " failed; the data is being rebuilt on other drives (see \"holdfast admin repair status\")", false, nil
	case left == 0:
		current.Done = true
		if d.kind == "node" {
			return `the node is empty: stop it, then run "holdfast admin node remove"`, true, nil
		}
		return "the drive is empty: you can unplug it", true, nil
	}
	return d.formatProgress(st, &current), false, nil
}

func (d *drainTracker) formatProgress(st *operations.Status, progress *DrainProgress) string {
	switch {
	case st.Rebalance.Paused:
		return `waiting: data movement is paused; run "holdfast admin rebalance resume"`
	case !progress.Counted:
		if silent := unresponsiveNodes(st); len(silent) > 0 {
			return "moving data; the remaining amount is unknown while " + strings.Join(silent, " or ") + " is not responding"
		}
		return "counting the data to move"
	case progress.ShardsLeft == 0 && progress.ReplicasLeft == 0:
		return "all data has been moved; checking for remaining references"
	}
	text := fmt.Sprintf("%s (%s) and %s to move", display.Plural(progress.ShardsLeft, "shard"),
		display.Bytes(progress.BytesLeft), display.Plural(progress.ReplicasLeft, "metadata replica"))
	// WaitingShards counts the blocked shards of the whole cluster. Subtract the shards that may be
	// on other drives, which gives a lower bound for this drain.
	if waiting := st.Rebalance.WaitingShards - max(0, st.Rebalance.LeftShards-progress.ShardsLeft); waiting > 0 {
		return text + "; " + display.Count(waiting) + " of the shards cannot move: bring offline drives back, add drives, or delete objects " +
			"(moves leave up to 2% of each drive, and at least 64 MiB, for clients)"
	}
	rate, known := d.bytes.Observe(st.At, progress.BytesLeft)
	if !known || progress.BytesLeft == 0 {
		return text
	}
	eta := display.EstimateTimeLeft(progress.BytesLeft, rate)
	progress.BytesPerSecond, progress.EtaSeconds = int64(rate), int64(eta/time.Second)
	return text + fmt.Sprintf(", %s, about %s left", display.Rate(int64(rate)), display.Duration(eta))
}

// confirmDriveLocation warns if a directory looks unsuitable for a drive, and asks the user for
// confirmation. Non-interactive runs only print the warning.
func confirmDriveLocation(ctx context.Context, s *session.Session, dir admin.DrivePath) error {
	p, err := admin.LocateDrive.Call(ctx, s.Client, dir)
	if err != nil || len(p.Doubts) == 0 {
		return nil //nolint:nilerr // older servers lack this check, and the add request reports any other error
	}
	for _, warning := range p.Doubts {
		fmt.Fprintln(s.Prompt.Out, "holdfast: warning:", display.Printable(warning))
	}
	if s.JSON || !s.Prompt.IsInteractive() {
		return nil
	}
	fmt.Fprintf(s.Prompt.Out, "The file system at %s has %s free of %s.\n", display.Printable(p.Mount), display.Bytes(p.Free), display.Bytes(p.Total))
	if yes, err := s.Prompt.Confirm(ctx, "Add the drive there?"); err != nil {
		return err
	} else if !yes {
		return errors.New("canceled; no changes were made")
	}
	return nil
}
