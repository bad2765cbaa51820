package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cluster/operate"
)

// errReducedRedundancy makes "admin status" exit with a non-zero status if the cluster lacks full
// redundancy.
var errNotFull = errors.New("redundancy is not full")

// statusOptions selects the optional parts of the status output.
type looks struct{ all, groups bool }

func (f *adminFlags) newStatus() *cobra.Command {
	var l looks
	var watch bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show nodes, drives, health, capacity and redundancy",
		Long: `Shows the state of the cluster: its redundancy, how many more failures it can tolerate, its
capacity, any problems and how to fix them, and its nodes and drives.

Exit status: 0 if the cluster has full redundancy; 1 if it does not, or if no node responds. With
--json, the exit status is 0 whenever a node responds; check .redundancy.full instead.`,
		Example: `  holdfast admin status
  holdfast admin status --watch
  holdfast admin status --groups --all
  holdfast admin status --json | jq -r '.drives[] | select(.alive | not) | .id'`,
		Args: cobra.NoArgs,
		RunE: f.run(func(ctx context.Context, s *session, _ []string) error {
			full := true
			err := s.show(ctx, watch, func(w io.Writer, st *operate.Status) error {
				full = st.Redundancy.Full
				if !watch {
					st.Trouble = append(st.Trouble, s.replicationTrouble(ctx)...)
				}
				// Without the cluster CA, the nodes use custom certificates that do not cover their
				// IP addresses.
				if !watch && s.ofPackage && there(s.installed.ca) {
					if text := s.client.otherCredentials(ctx, st.Nodes); text != "" {
						st.Trouble = append(st.Trouble, text)
					}
				}
				return printStatus(w, st, l)
			})
			if err == nil && !full && !watch {
				return errNotFull
			}
			return err
		}),
	}
	boolVar(cmd.Flags(), &watch, "watch", false, "refresh the output until you press Ctrl-C")
	boolVar(cmd.Flags(), &l.groups, "groups", false, "also show the metadata groups")
	boolVar(cmd.Flags(), &l.all, "all", false, "also show drives and nodes that have left the cluster")
	return cmd
}

func printStatus(w io.Writer, s *operate.Status, l looks) error {
	fronts := 0
	nodes := 0
	for _, n := range s.Nodes {
		if n.State != operate.StateGone {
			nodes++
			if !n.Storage {
				fronts++
			}
		}
	}
	drives := 0
	for _, d := range s.Drives {
		if d.State == operate.StateActive || d.State == operate.StateDraining {
			drives++
		}
	}
	fmt.Fprintf(w, "Cluster %s: %s", shortText(s.Cluster), plural(nodes, "node"))
	if fronts > 0 {
		fmt.Fprintf(w, " (%s)", plural(fronts, "front"))
	}
	fmt.Fprintf(w, ", %s, scheme %s, %s, version %s\n\n", plural(drives, "drive"), s.Scheme, plural(len(s.Groups), "metadata group"), s.Version)
	printSummary(w, s)
	list(w, "Problems", s.Trouble)
	list(w, "Placement limits", s.Placement)
	list(w, "Notes", s.Notes)
	fmt.Fprintln(w)
	if err := nodeTable(s, l).write(w); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if err := driveTable(s, l).write(w); err != nil {
		return err
	}
	if l.groups {
		fmt.Fprintln(w)
		if err := groupTable(s).write(w); err != nil {
			return err
		}
	}
	return nil
}

// printHealthSummary prints a short summary of the cluster's health.
func printSummary(w io.Writer, s *operate.Status) {
	line := func(head, text string) { fmt.Fprintf(w, "%-12s%s\n", head, printable(text)) }
	line("Redundancy", redundancyText(s))
	line("Tolerates", toleranceText("drive", s.Redundancy.MayFail.Drives))
	if t := s.Redundancy.MayFail.Nodes; t != nil {
		line("", toleranceText("node", *t))
	}
	if t := s.Redundancy.MayFail.Zones; t != nil {
		line("", toleranceText("zone", *t))
	}
	c := s.Capacity
	away := ""
	if c.Away > 0 {
		away = fmt.Sprintf(", %s unreachable", bytesText(c.Away))
	}
	line("Capacity", fmt.Sprintf("%s of %s used%s; room for about %s of objects", bytesText(c.Total-c.Away-c.Free), bytesText(c.Total), away, bytesText(c.UsableFree)))
	line("Rebalance", rebalanceLine(&s.Rebalance))
	line("Scrub", scrubLine(&s.Scrub))
	line("Leaders", leadersText(s.Groups))
}

func redundancyText(s *operate.Status) string {
	r := &s.Redundancy
	if r.Full {
		return "full"
	}
	var why []string
	if r.Below > 0 {
		why = append(why, plural(r.Below, "object")+" to repair")
	}
	if s.Scrub.Undecided+s.Scrub.DamagedObjects > 0 {
		why = append(why, "corrupt objects")
	}
	if r.AwayDrives > 0 {
		text := plural(r.AwayDrives, "drive") + " offline"
		if r.AwayShards > 0 { // 0 means that the count is unknown since the node started
			text += " with " + plural(r.AwayShards, "shard")
		}
		why = append(why, text)
	}
	if s.Repair.LostData > 0 {
		why = append(why, plural(s.Repair.LostData, "unreadable object"))
	}
	if r.LostDrives > 0 {
		why = append(why, plural(r.LostDrives, "lost drive")+" being rebuilt")
	}
	for _, g := range s.Groups {
		if len(g.Trouble) > 0 {
			why = append(why, "metadata groups degraded")
			break
		}
	}
	if silent := silentNodes(s); len(silent) > 0 {
		why = append(why, plural(len(silent), "node")+" not responding")
	}
	if len(why) == 0 {
		return "unknown: nodes are still checking their data"
	}
	return "NOT full: " + strings.Join(why, ", ")
}

// unresponsiveNodes returns the names of the storage nodes that did not respond to the status
// request.
func silentNodes(s *operate.Status) (names []string) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Drives > 0 && !n.Answered {
			names = append(names, cmp.Or(n.Name, shortText(n.ID)))
		}
	}
	return names
}

// formatTolerance describes how many failures the cluster can tolerate. unit is "drive", "node" or
// "zone".
func toleranceText(what string, t operate.Tolerance) string {
	some := func(n int) string { return "loss of any " + plural(n, what) }
	switch {
	case t.Reads < 0 && t.Writes < 0:
		return "no " + what + " failure: reads and writes may already fail"
	case t.Reads < 0:
		return "no " + what + " failure: some data may already be unreadable"
	case t.Writes < 0 && t.Reads > 0:
		return some(t.Reads) + " for reads; writes already fail"
	case t.Writes < 0:
		return "no " + what + " failure: writes already fail"
	case t.Reads == 0 && t.Writes == 0:
		return "no " + what + " failure: losing one stops reads or writes"
	case t.Reads == t.Writes:
		return some(t.Reads)
	case t.Writes == 0:
		return some(t.Reads) + " for reads, none for writes"
	case t.Reads == 0:
		return some(t.Writes) + " for writes, none for reads"
	}
	return fmt.Sprintf("%s for reads, any %d for writes", some(t.Reads), t.Writes)
}

func leadersText(groups []operate.GroupStatus) string {
	led := map[string]int{}
	none := 0
	for _, g := range groups {
		if g.Leader == "" {
			none++
		} else {
			led[cmp.Or(g.LeaderNode, shortText(g.Leader))]++
		}
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(led)) {
		parts = append(parts, fmt.Sprintf("%s %d", name, led[name]))
	}
	if none > 0 {
		parts = append(parts, fmt.Sprintf("NO LEADER %d", none))
	}
	return orDash(strings.Join(parts, ", "))
}

func nodeTable(s *operate.Status, l looks) *table {
	t := newTable("NODE", "ID", "ZONE", "STATE", "HEALTH", ">DRIVES", ">LEADS", "S3", "PEERS", "VERSION")
	for _, n := range s.Nodes {
		if n.State == operate.StateGone && !n.Alive && !l.all {
			continue
		}
		drives := "front"
		if n.Storage {
			drives = strconv.Itoa(n.Drives)
		}
		health := "ok"
		switch {
		case !n.Alive:
			health = "UNREACHABLE" + agoText(s.At, n.Since)
		case n.Empty:
			health = "safe to stop"
		case n.Drives > 0 && !n.Answered:
			health = "slow"
		}
		t.add(orDash(n.Name), shortText(n.ID), orDash(n.Zone), stateText(n.State, n.Removed), health, drives, strconv.Itoa(n.Leads), orDash(n.S3), orDash(n.Peer), orDash(n.Version))
	}
	return t
}

// formatElapsed returns the time elapsed since the given time, with a leading space. It returns ""
// if that time is unknown or in the future.
func agoText(now, since time.Time) string {
	if since.IsZero() || since.After(now) {
		return ""
	}
	return " " + timeText(now.Sub(since))
}

func stateText(state string, removed bool) string {
	switch {
	case state == operate.StateGone && removed:
		return "removed"
	case state == operate.StateGone:
		return "lost"
	}
	return state
}

func driveTable(s *operate.Status, l looks) *table {
	head := []string{"DRIVE", "NODE", "PATH", "STATE", "HEALTH", ">SIZE", ">USED", ">SHARDS", ">REPLICAS"}
	leaving := slices.ContainsFunc(s.Drives, func(d operate.DriveStatus) bool { return d.State == operate.StateDraining })
	if leaving {
		head = append(head, ">LEFT")
	}
	t := newTable(head...)
	for _, d := range s.Drives {
		if d.State == operate.StateRetired && !d.Alive && !l.all {
			continue
		}
		used := "-"
		if d.Total > 0 {
			used = fmt.Sprintf("%.0f%%", 100*float64(d.Total-d.Free)/float64(d.Total))
		}
		size, shards := bytesText(d.Total), countText(d.Shards)
		if d.Total == 0 { // The drive has not reported since the responding node started.
			size, shards = "-", "-"
		}
		if !d.Alive && d.Shards == 0 { // the count is unknown since the node started
			shards = "-"
		}
		row := []string{shortText(d.ID), orDash(d.NodeName), orDash(d.Path), stateText(d.State, d.Removed), driveHealth(s.At, &d), size, used, shards, strconv.Itoa(d.Replicas)}
		if leaving {
			row = append(row, leftText(&d))
		}
		t.add(row...)
	}
	return t
}

func driveHealth(now time.Time, d *operate.DriveStatus) string {
	switch {
	case d.State == operate.StateRetired:
		return "safe to unplug"
	case d.State == operate.StateGone && !d.Alive:
		return "unreachable" + agoText(now, d.Since)
	case d.Out: // its node reports it as offline
		return "OFFLINE"
	case !d.Alive:
		return "UNREACHABLE" + agoText(now, d.Since)
	case d.ReadOnly:
		return "FULL"
	}
	return "ok"
}

// formatDrainRemaining describes the data that remains on a draining drive. It returns "" for other
// drives.
func leftText(d *operate.DriveStatus) string {
	switch {
	case d.State != operate.StateDraining:
		return ""
	case d.ShardsLeft == nil || d.BytesLeft == nil || d.ReplicasLeft == nil:
		return "counting"
	}
	return fmt.Sprintf("%s, %s, %s", plural(*d.ShardsLeft, "shard"), bytesText(*d.BytesLeft), plural(*d.ReplicasLeft, "replica"))
}

func groupTable(s *operate.Status) *table {
	t := newTable(">GROUP", "LEADER", "NODE", ">TERM", ">REPLICAS", ">HEALTHY", "PROBLEMS")
	for _, g := range s.Groups {
		t.add(strconv.FormatUint(uint64(g.Number), 10), orDash(shortText(g.Leader)), orDash(g.LeaderNode), strconv.FormatUint(g.Term, 10),
			strconv.Itoa(g.Members), strconv.Itoa(g.Healthy), orDash(strings.Join(g.Trouble, "; ")))
	}
	return t
}

// showStatus prints the cluster status once or, if watch is set, repeatedly until ctx is canceled.
func (s *session) show(ctx context.Context, watch bool, print func(io.Writer, *operate.Status) error) error {
	return s.look(ctx, watch, func(st *operate.Status) (bool, error) {
		if s.json {
			return false, s.printJSON(st)
		}
		var b bytes.Buffer
		if err := print(&b, st); err != nil {
			return false, err
		}
		if watch {
			if s.out.terminal {
				s.out.clear()
			}
			fmt.Fprintf(&b, "\n%s, from %s. Press Ctrl-C to stop watching.\n\n", st.At.UTC().Format("15:04:05 UTC"), cmp.Or(st.Asked, "the server"))
		}
		_, err := s.out.Write(b.Bytes())
		return false, err
	})
}
