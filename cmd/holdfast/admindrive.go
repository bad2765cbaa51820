package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cluster/operate"
)

func (f *adminFlags) newDrive() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drive",
		Short: "Add, drain and remove drives",
		Long: `Adds drives to a node, drains drives (moves their data to other drives), and removes drives from the
cluster.

To replace a working drive, add the new drive, drain the old one, and then unplug it. The cluster
keeps full redundancy throughout.

To replace a failed drive, mount an empty drive at the same path and restart the node.`,
		Example: `  holdfast admin drive add /mnt/g --node node2
  holdfast admin drive drain node2:/mnt/a --wait
  holdfast admin drive remove 3fa2b1c0 --force      # the drive has failed permanently`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(f.newDriveAdd(), f.newDrain("drive"), f.newUndrain("drive"), f.newRemove("drive"),
		f.newParts("drive", driveTable, func(s *operate.Status) any { return s.Drives }))
	return cmd
}

func (f *adminFlags) newNode() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Drain and remove nodes",
		Long: `Drains all drives of a node (moves their data to other nodes), and removes nodes from the cluster.
To add a node, start it with --join.`,
		Example: `  holdfast admin node drain node4 --wait
  holdfast admin node remove node4
  holdfast admin node remove node4 --force      # the node has failed permanently`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(f.newDrain("node"), f.newUndrain("node"), f.newRemove("node"),
		f.newParts("node", nodeTable, func(s *operate.Status) any { return s.Nodes }))
	return cmd
}

// newStatusListCmd returns a "list" command that prints only the node table or the drive table of
// "admin status".
func (f *adminFlags) newParts(what string, show func(*operate.Status, looks) *table, all func(*operate.Status) any) *cobra.Command {
	var l looks
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the " + what + "s, as in \"holdfast admin status\"",
		Example: "  holdfast admin " + what + " list\n" +
			"  holdfast admin " + what + " list --json | jq -r '.[].id'",
		Args: cobra.NoArgs,
		RunE: f.run(func(ctx context.Context, s *session, _ []string) error {
			return s.look(ctx, false, func(st *operate.Status) (bool, error) {
				if s.json {
					return true, s.printJSON(all(st))
				}
				return true, show(st, l).write(s.out)
			})
		}),
	}
	boolVar(cmd.Flags(), &l.all, "all", false, "also show "+what+"s that have left the cluster")
	return cmd
}

func (f *adminFlags) newDriveAdd() *cobra.Command {
	var node string
	var sure bool
	cmd := &cobra.Command{
		Use:   "add PATH",
		Short: "Add a drive to a running node",
		Long: `Adds PATH, an absolute path on the node, as a new drive. The directory must be empty or not exist
yet. The cluster immediately starts moving data to the new drive.

If the directory is on the system disk or shares a file system with another drive, the command
prints a warning and, in a terminal, asks for confirmation.

Also add the directory to the node's --data setting, so that the node finds it after a restart.`,
		Example: `  holdfast admin drive add /mnt/g                   # on the node at --endpoint
  holdfast admin drive add /mnt/g --node node2`,
		Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			q := url.Values{"path": args}
			switch {
			case node != "":
				q.Set("node", node)
			case len(s.client.endpoints) > 1: // Any of the endpoints might handle the request.
				return errors.New("--node is required with multiple endpoints: set it to the node that has the directory")
			}
			if !sure {
				if err := s.checkPlace(ctx, q); err != nil {
					return err
				}
			}
			_, err := s.change(ctx, "drives/add", q)
			return err
		}),
	}
	boolVar(cmd.Flags(), &sure, "yes", false, "skip the warning and confirmation prompt about the directory's location")
	cmd.Flags().StringVar(&node, "node", "", "name or ID of the `node` that has the directory (default: the node at --endpoint, if there is only one)")
	return cmd
}

// newDrainCmd returns the "drive drain" or "node drain" command, depending on kind.
func (f *adminFlags) newDrain(what string) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "drain " + argName(what),
		Short: "Move all data off a " + what + " so that it can be removed",
		Long: `Moves all data to other drives while the cluster continues to serve requests. Fails if too few
drives would remain. Once the state is "retired", you can remove the hardware.

The drain runs in the cluster. With --wait, the command shows progress until the drain is complete.
If you interrupt the command, the drain continues; run the command again to follow its progress.`,
		Example: "  holdfast admin " + what + " drain " + argExample(what) + " --wait\n" +
			"  holdfast admin " + what + " drain " + argExample(what) + "\n" +
			"  holdfast admin " + what + " undrain " + argExample(what) + "          # cancel the drain",
		Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			c, err := s.change(ctx, what+"s/drain", url.Values{what: args})
			if err != nil || !wait {
				return err
			}
			return s.waitDrained(ctx, &c)
		}),
	}
	boolVar(cmd.Flags(), &wait, "wait", false, "show progress and wait until the drain is complete")
	return cmd
}

func (f *adminFlags) newUndrain(what string) *cobra.Command {
	return &cobra.Command{
		Use:     "undrain " + argName(what),
		Short:   "Cancel the drain of a " + what,
		Long:    "Cancels a drain. The cluster uses the " + what + " again and moves data back to it.",
		Example: "  holdfast admin " + what + " undrain " + argExample(what),
		Args:    cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			_, err := s.change(ctx, what+"s/undrain", url.Values{what: args})
			return err
		}),
	}
}

func (f *adminFlags) newRemove(what string) *cobra.Command {
	var force bool
	var cluster string
	cmd := &cobra.Command{
		Use:   "remove " + argName(what),
		Short: "Permanently remove a " + what + " from the cluster",
		Long: `Removes a drained ` + what + `. Fails if it still holds data.

If the ` + what + ` has failed permanently, use --force.
The cluster then immediately rebuilds its data on other drives. Even with --force, the command fails
if it finds data that would be lost, and warns if there are too many objects to check them all. If
that data is already lost because too many drives have failed, confirm the loss by passing the
cluster ID to --lose-data.

Drives that the cluster has already marked as lost are not checked. Keep them until full redundancy
is restored.`,
		Example: "  holdfast admin " + what + " remove " + argExample(what) + "\n" +
			"  holdfast admin " + what + " remove " + argExample(what) + " --force",
		Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			q := url.Values{what: args}
			if cluster != "" {
				q.Set("cluster", cluster)
				_, err := s.change(ctx, what+"s/lose", q)
				return err
			}
			if force {
				q.Set("force", "true")
			}
			_, err := s.change(ctx, what+"s/remove", q)
			return err
		}),
	}
	boolVar(cmd.Flags(), &force, "force", false, "remove it even if it holds data; the data is rebuilt on other drives")
	cmd.Flags().StringVar(&cluster, "lose-data", "", "remove it even if data is permanently lost; pass the cluster `ID` to confirm")
	return cmd
}

func argName(what string) string {
	if what == "drive" {
		return "DRIVE"
	}
	return "NODE"
}

func argExample(what string) string {
	if what == "drive" {
		return "node1:/mnt/a"
	}
	return "node4"
}

// changeLayout requests a drive or node operation and prints the result and any warnings.
func (s *session) change(ctx context.Context, call string, args url.Values) (operate.Change, error) {
	var c operate.Change
	if err := s.client.change(ctx, call, args, &c); err != nil {
		return c, err
	}
	if s.json {
		return c, s.printJSON(&c)
	}
	fmt.Fprintln(s.out, c.Message)
	for _, w := range c.Warnings {
		fmt.Fprintln(s.out, "Note:", w)
	}
	return c, nil
}

// waitForDrain shows the progress of a drive or node drain until it finishes.
func (s *session) waitDrained(ctx context.Context, c *operate.Change) error {
	d := &draining{what: c.What, id: c.ID}
	line := &progressLine{s: s}
	defer line.end()
	return s.wait(ctx, func(st *operate.Status) (bool, error) {
		text, end, err := d.progress(st)
		if s.json {
			if printed := s.printJSON(d.latest); printed != nil {
				return true, printed
			}
		} else {
			line.show(text)
		}
		return end, err
	})
}

// drainTracker tracks the progress of a drive or node drain across status polls.
type draining struct {
	what, id string
	begun    bool // a poll has shown that the drain started
	early    int  // number of polls before the drain was seen to start
	bytes    pace
	latest   drained
}

// maxEarlyPolls is the number of initial polls that may show no drain before it is considered
// canceled. The polled node may lag behind the node that accepted the drain request.
const maxEarly = 5

// drainProgress is the JSON form of a drain's progress.
type drained struct {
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
func (d *draining) progress(st *operate.Status) (text string, done bool, err error) {
	now := drained{What: d.what, ID: d.id, Counted: true}
	defer func() { d.latest = now }()
	left, staying, gone := 0, 0, 0
	for i := range st.Drives {
		v := &st.Drives[i]
		if d.what == "drive" && v.ID != d.id || d.what == "node" && v.Node != d.id {
			continue
		}
		switch v.State {
		case operate.StateRetired:
		case operate.StateDraining:
			left++
			if v.ShardsLeft == nil || v.BytesLeft == nil || v.ReplicasLeft == nil {
				now.Counted = false
				continue
			}
			now.ShardsLeft += *v.ShardsLeft
			now.BytesLeft += *v.BytesLeft
			now.ReplicasLeft += *v.ReplicasLeft
		case operate.StateGone:
			if d.what == "drive" {
				return "", true, fmt.Errorf("the drive failed before the drain was complete; its data is being rebuilt on other drives (see \"holdfast admin repair status\")")
			}
			gone++
		default:
			staying++
		}
	}
	if staying > 0 {
		if d.early++; d.begun || d.early > maxEarly {
			return "", true, errors.New("the drain was canceled by another command")
		}
		now.Counted = false
		return "waiting for the node to start the drain", false, nil
	}
	d.begun = true
	switch {
	case left == 0 && gone > 0:
		return plural(int64(gone), "drive") + " failed; the data is being rebuilt on other drives (see \"holdfast admin repair status\")", false, nil
	case left == 0:
		now.Done = true
		if d.what == "node" {
			return `the node is empty: stop it, then run "holdfast admin node remove"`, true, nil
		}
		return "the drive is empty: you can unplug it", true, nil
	}
	return d.text(st, &now), false, nil
}

func (d *draining) text(st *operate.Status, now *drained) string {
	switch {
	case st.Rebalance.Paused:
		return `waiting: data movement is paused; run "holdfast admin rebalance resume"`
	case !now.Counted:
		if silent := silentNodes(st); len(silent) > 0 {
			return "moving data; the remaining amount is unknown while " + strings.Join(silent, " or ") + " is not responding"
		}
		return "counting the data to move"
	case now.ShardsLeft == 0 && now.ReplicasLeft == 0:
		return "all data has been moved; checking for remaining references"
	}
	text := fmt.Sprintf("%s (%s) and %s to move", plural(now.ShardsLeft, "shard"), bytesText(now.BytesLeft), plural(now.ReplicasLeft, "metadata replica"))
	// The count of blocked shards is cluster-wide. Subtract the shards that may be on other drives
	// to get a lower bound for this drain.
	if waiting := st.Rebalance.WaitingShards - max(0, st.Rebalance.LeftShards-now.ShardsLeft); waiting > 0 {
		return text + "; no drive can accept " + countText(waiting) + " of the shards: add drives, or bring failed drives back online"
	}
	rate, known := d.bytes.add(st.At, now.BytesLeft)
	if !known || now.BytesLeft == 0 {
		return text
	}
	eta := timeLeft(now.BytesLeft, rate)
	now.BytesPerSecond, now.EtaSeconds = int64(rate), int64(eta/time.Second)
	return text + fmt.Sprintf(", %s, about %s left", rateText(int64(rate)), timeText(eta))
}
