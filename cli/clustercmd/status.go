package clustercmd

import (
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

	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/internal/health"
)

// errReducedRedundancy is returned by "admin status" if the cluster lacks full redundancy, so that
// the command exits with a non-zero status.
var errReducedRedundancy = errors.New("redundancy is not full")

// statusOptions selects the optional parts of the status output.
type statusOptions struct{ all, groups bool }

func newStatusCmd(cli *session.CLI) *cobra.Command {
	var l statusOptions
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show nodes, drives, health, capacity and redundancy",
		Long: `Shows the state of the cluster: its redundancy, how many more failures it can tolerate, its
capacity, any problems and how to fix them, and its nodes and drives. Each problem has a code, which
docs/recover/troubleshooting.md explains, and is followed by its symptoms.

Exit status: 0 if the cluster has full redundancy; 1 if it does not, or if no node responds. With
--json, the exit status is 0 whenever a node responds; check .redundancy.full instead.`,
		Example: `  holdfast admin status
  holdfast admin status --watch
  holdfast admin status --groups --all
  holdfast admin status --json | jq -r '.drives[] | select(.alive | not) | .id'`,
	}
	watch := cmdline.Bool(cmd, "watch", "refresh the output until you press Ctrl-C")
	cmdline.BoolVar(cmd.Flags(), &l.groups, "groups", false, "also show the metadata groups")
	cmdline.BoolVar(cmd.Flags(), &l.all, "all", false, "also show drives and nodes that have left the cluster")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		full := true
		err := showStatus(ctx, s, *watch, func(w *display.Screen, st *operations.Status) {
			full = !st.Problems.Has(health.RedundancyReduced, "")
			printStatus(w, st, l)
		})
		if err == nil && !full && !*watch {
			return errReducedRedundancy
		}
		return err
	})
}

func printStatus(w *display.Screen, s *operations.Status, opts statusOptions) {
	fronts := 0
	nodes := 0
	for _, n := range s.Nodes {
		if n.State != operations.StateGone {
			nodes++
			if !n.Storage {
				fronts++
			}
		}
	}
	drives := 0
	for _, d := range s.Drives {
		if d.State == operations.StateActive || d.State == operations.StateDraining {
			drives++
		}
	}
	fmt.Fprintf(w, "Cluster %s: %s", display.ShortID(s.Cluster), display.Plural(nodes, "node"))
	if fronts > 0 {
		fmt.Fprintf(w, " (%s)", display.Plural(fronts, "front"))
	}
	fmt.Fprintf(w, ", %s, scheme %s, %s, version %s\n\n", display.Plural(drives, "drive"), s.Scheme, display.Plural(len(s.Groups), "metadata group"), s.Version)
	printHealthSummary(w, s)
	printProblems(w, s.Problems)
	fmt.Fprintln(w)
	nodeTable(s, opts).Print(w)
	fmt.Fprintln(w)
	driveTable(s, opts).Print(w)
	if opts.groups {
		fmt.Fprintln(w)
		groupTable(s).Print(w)
	}
}

// printProblems prints each problem with its code, and indents symptoms below their cause.
func printProblems(w io.Writer, all health.List) {
	heading, indents := "", map[string]string{}
	for i, p := range all {
		next := "Notices"
		if slices.ContainsFunc(all[i:], func(p health.Problem) bool { return p.Severity != health.Notice }) {
			next = "Problems"
		}
		if next != heading {
			heading = next
			fmt.Fprintf(w, "\n%s\n", heading)
		}
		indents[p.ID] = indents[p.Cause] + "  "
		fmt.Fprintf(w, "%s- %s\n", indents[p.ID], display.Printable(fmt.Sprintf("[%s] %s", p.Code, p)))
	}
}

// printHealthSummary prints a short summary of the cluster's health.
func printHealthSummary(w *display.Screen, s *operations.Status) {
	w.PrintField("Redundancy", formatRedundancy(s))
	if may := &s.Redundancy.MayFail; may.DataDrives != nil && may.MetadataDrives != nil {
		w.PrintField("Tolerates", formatTolerance("data drive", *may.DataDrives))
		w.PrintField("", formatTolerance("metadata drive", *may.MetadataDrives))
	} else {
		w.PrintField("Tolerates", formatTolerance("drive", may.Drives))
	}
	if t := s.Redundancy.MayFail.Nodes; t != nil {
		w.PrintField("", formatTolerance("node", *t))
	}
	if t := s.Redundancy.MayFail.Zones; t != nil {
		w.PrintField("", formatTolerance("zone", *t))
	}
	if s.Redundancy.LowerBound {
		w.PrintField("", "this is a lower bound, because the state of some data is not known yet")
	}
	if s.Redundancy.ExcludesMinIOFiles {
		w.PrintField("", "this does not apply to the data that is only in MinIO's files, which may tolerate less")
	}
	c := s.Capacity
	away := ""
	if c.Offline > 0 {
		away = fmt.Sprintf(", %s unreachable", display.Bytes(c.Offline))
	}
	w.PrintField("Capacity", fmt.Sprintf("%s of %s used%s; room for about %s of objects",
		display.Bytes(c.Total-c.Offline-c.Free), display.Bytes(c.Total), away, display.Bytes(c.UsableFree)))
	if c.Reclaimable > 0 {
		w.PrintField("", fmt.Sprintf("%s of the used space is reclaimable: it holds deleted data, and is freed when needed", display.Bytes(c.Reclaimable)))
	}
	if c.SmallObjectOverhead > 0 {
		w.PrintField("", fmt.Sprintf("small objects take %s extra, because they have fewer data shards", display.Bytes(c.SmallObjectOverhead)))
	}
	printSchemeSummary(w, s)
	if s.Metadata != nil {
		w.PrintField("Metadata", formatMetadataSummary(s.Metadata))
	}
	w.PrintField("Rebalance", formatRebalanceSummary(&s.Rebalance))
	w.PrintField("Scrub", formatScrubSummary(&s.Scrub))
	if s.Backup != nil {
		w.PrintField("Backup", formatBackupSummary(s.Backup))
		if s.Backup.Hold != nil {
			w.PrintField("Hold", formatHold(s.Backup.Hold, s.Repair.LostData > 0))
		}
	}
	w.PrintField("Leaders", formatLeaders(s.Groups))
}

// formatMetadataSummary describes the metadata drives and the copies on data drives.
func formatMetadataSummary(m *operations.MetadataStatus) string {
	text := fmt.Sprintf("%s of %s used on %s", display.Bytes(m.Total-m.Free), display.Bytes(m.Total), display.Plural(m.Drives, "drive"))
	if m.WantedCopies > 0 {
		text += fmt.Sprintf("; %d of %d copies on data drives, up to %.1f s behind", min(m.Copies, m.WantedCopies), m.WantedCopies, float64(m.LagMs)/1000)
	}
	if m.GroupsMoving > 0 {
		text += "; " + display.Plural(m.GroupsMoving, "group") + " moving"
	}
	return text
}

func formatRedundancy(s *operations.Status) string {
	r := &s.Redundancy
	if r.Full {
		return "full"
	}
	var reasons []string
	if r.AwaitingRepair > 0 {
		reasons = append(reasons, display.Plural(r.AwaitingRepair, "object")+" to repair")
	}
	if s.Scrub.Undecided+s.Scrub.DamagedObjects > 0 {
		reasons = append(reasons, "corrupt objects")
	}
	if r.OfflineDrives > 0 {
		text := display.Plural(r.OfflineDrives, "drive") + " offline"
		if r.OfflineShards > 0 { // 0 means that the drives have not reported a shard count since the node started
			text += " with " + display.Plural(r.OfflineShards, "shard")
		}
		reasons = append(reasons, text)
	}
	if s.Repair.LostData > 0 {
		reasons = append(reasons, display.Plural(s.Repair.LostData, "unreadable object"))
	}
	if r.CorruptDrives > 0 {
		reasons = append(reasons, "corrupt metadata on "+display.Plural(r.CorruptDrives, "drive"))
	}
	if r.LostDrives > 0 {
		reasons = append(reasons, display.Plural(r.LostDrives, "lost drive")+" being rebuilt")
	}
	for _, g := range s.Groups {
		if len(g.Trouble) > 0 {
			reasons = append(reasons, "metadata groups degraded")
			break
		}
	}
	if m := s.Metadata; m != nil && m.Copies < m.WantedCopies {
		reasons = append(reasons, "metadata copies missing on data drives")
	}
	if silent := unresponsiveNodes(s); len(silent) > 0 {
		reasons = append(reasons, display.Plural(len(silent), "node")+" not responding")
	}
	if len(reasons) == 0 {
		return "unknown: nodes are still checking their data"
	}
	return "NOT full: " + strings.Join(reasons, ", ")
}

// unresponsiveNodes returns the names of the storage nodes that did not respond to the status
// request.
func unresponsiveNodes(s *operations.Status) (names []string) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Drives > 0 && !n.Responded {
			names = append(names, cmp.Or(n.Name, display.ShortID(n.ID)))
		}
	}
	return names
}

// formatTolerance describes how many failures the cluster can tolerate. unit is a kind of drive,
// "node" or "zone".
func formatTolerance(unit string, t operations.Tolerance) string {
	lossOf := func(n int) string { return "loss of any " + display.Plural(n, unit) }
	switch {
	case t.Reads < 0 && t.Writes < 0:
		return "no " + unit + " failure: reads and writes may already fail"
	case t.Reads < 0:
		return "no " + unit + " failure: some data may already be unreadable"
	case t.Writes < 0 && t.Reads > 0:
		return lossOf(t.Reads) + " for reads; writes already fail"
	case t.Writes < 0:
		return "no " + unit + " failure: writes already fail"
	case t.Reads == 0 && t.Writes == 0:
		return "no " + unit + " failure: losing one stops reads or writes"
	case t.Reads == 0:
		return "no " + unit + " failure: losing one stops reads"
	case t.Reads <= t.Writes: // it does not help that writes survive more failures than the data does
		return lossOf(t.Reads)
	case t.Writes == 0:
		return lossOf(t.Reads) + " for reads, none for writes"
	}
	return fmt.Sprintf("%s for reads, any %d for writes", lossOf(t.Reads), t.Writes)
}

func formatLeaders(groups []operations.GroupStatus) string {
	led := map[string]int{}
	none := 0
	for _, g := range groups {
		if g.Leader == "" {
			none++
		} else {
			led[cmp.Or(g.LeaderNode, display.ShortID(g.Leader))]++
		}
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(led)) {
		parts = append(parts, fmt.Sprintf("%s %d", name, led[name]))
	}
	if none > 0 {
		parts = append(parts, fmt.Sprintf("NO LEADER %d", none))
	}
	return display.OrDash(strings.Join(parts, ", "))
}

func nodeTable(s *operations.Status, opts statusOptions) *display.Table {
	t := display.NewTable("NODE", "ID", "ZONE", "STATE", "HEALTH", ">DRIVES", ">LEADS", "S3", "PEERS", "VERSION")
	for _, n := range s.Nodes {
		if n.State == operations.StateGone && !n.Alive && !opts.all {
			continue
		}
		drives := "front"
		if n.Storage {
			drives = strconv.Itoa(n.Drives)
		}
		t.AddRow(display.OrDash(n.Name), display.ShortID(n.ID), display.OrDash(n.Zone), formatState(n.State, n.Removed), formatNodeHealth(s, &n),
			drives, strconv.Itoa(n.Leads), display.OrDash(n.S3), display.OrDash(n.Peer), display.OrDash(n.Version))
	}
	return t
}

func formatNodeHealth(s *operations.Status, n *operations.NodeStatus) string {
	switch {
	case !n.Alive:
		return "UNREACHABLE" + formatElapsed(s.At, n.Since)
	case n.Empty:
		return "safe to stop"
	case s.Problems.Has(health.NodeOverloaded, n.ID):
		return "overloaded"
	case !n.Responded:
		return "slow"
	}
	return "ok"
}

// formatElapsed returns the time elapsed since the given time, with a leading space. It returns ""
// if that time is unknown or in the future.
func formatElapsed(now, since time.Time) string {
	if since.IsZero() || since.After(now) {
		return ""
	}
	return " " + display.Duration(now.Sub(since))
}

func formatState(state string, removed bool) string {
	switch {
	case state == operations.StateGone && removed:
		return "removed"
	case state == operations.StateGone:
		return "lost"
	}
	return state
}

func driveTable(s *operations.Status, opts statusOptions) *display.Table {
	head := []string{"DRIVE", "NODE", "PATH", "STATE", "HEALTH", ">SIZE", ">USED", ">SHARDS", ">REPLICAS"}
	leaving := slices.ContainsFunc(s.Drives, func(d operations.DriveStatus) bool { return d.State == operations.StateDraining })
	typed := slices.ContainsFunc(s.Drives, func(d operations.DriveStatus) bool { return d.Metadata || d.Rotational })
	if typed {
		head = append(head, "TYPE")
	}
	unreadable := slices.ContainsFunc(s.Drives, func(d operations.DriveStatus) bool { return d.ReadErrors > 0 })
	if unreadable {
		head = append(head, ">READ ERRORS")
	}
	if leaving {
		head = append(head, ">LEFT")
	}
	t := display.NewTable(head...)
	for _, d := range s.Drives {
		if d.State == operations.StateRetired && !d.Alive && !opts.all {
			continue
		}
		used := "-"
		if d.Total > 0 {
			used = fmt.Sprintf("%.0f%%", 100*float64(d.Total-d.Free)/float64(d.Total))
		}
		size, shards := display.Bytes(d.Total), display.Count(d.Shards)
		if d.Total == 0 { // The drive has not reported since the responding node started.
			size, shards = "-", "-"
		}
		if !d.Alive && d.Shards == 0 { // the drive has not reported a shard count since the node started
			shards = "-"
		}
		row := []string{display.ShortID(d.ID), display.OrDash(d.NodeName), display.OrDash(d.Path),
			formatState(d.State, d.Removed), formatDriveHealth(s.At, &d), size, used, shards, strconv.Itoa(d.Replicas)}
		if typed {
			row = append(row, formatDriveType(&d))
		}
		if unreadable {
			row = append(row, display.Count(d.ReadErrors))
		}
		if leaving {
			row = append(row, formatDrainRemaining(&d))
		}
		t.AddRow(row...)
	}
	return t
}

// formatDriveType returns the role of a drive, followed by ",hdd" if the drive is on a hard disk.
func formatDriveType(d *operations.DriveStatus) string {
	role := "data"
	if d.Metadata {
		role = "metadata"
	}
	if d.Rotational {
		return role + ",hdd"
	}
	return role
}

func formatDriveHealth(now time.Time, d *operations.DriveStatus) string {
	switch {
	case d.State == operations.StateRetired:
		return "safe to unplug"
	case d.State == operations.StateGone && !d.Alive:
		return "unreachable" + formatElapsed(now, d.Since)
	case d.Out: // the drive's node reports it as offline
		return "OFFLINE"
	case !d.Alive:
		return "UNREACHABLE" + formatElapsed(now, d.Since)
	case d.ReadOnly:
		return "FULL"
	}
	return "ok"
}

// formatDrainRemaining describes the data that remains on a draining drive. It returns "" for other
// drives.
func formatDrainRemaining(d *operations.DriveStatus) string {
	switch {
	case d.State != operations.StateDraining:
		return ""
	case d.ShardsLeft == nil || d.BytesLeft == nil || d.ReplicasLeft == nil:
		return "counting"
	}
	return fmt.Sprintf("%s, %s, %s", display.Plural(*d.ShardsLeft, "shard"), display.Bytes(*d.BytesLeft), display.Plural(*d.ReplicasLeft, "replica"))
}

func groupTable(s *operations.Status) *display.Table {
	t := display.NewTable(">GROUP", "LEADER", "NODE", ">TERM", ">REPLICAS", ">HEALTHY", "PROBLEMS")
	for _, g := range s.Groups {
		t.AddRow(strconv.FormatUint(uint64(g.Number), 10), display.OrDash(display.ShortID(g.Leader)), display.OrDash(g.LeaderNode), strconv.FormatUint(g.Term, 10),
			strconv.Itoa(g.Members), strconv.Itoa(g.Healthy), display.OrDash(strings.Join(g.Trouble, "; ")))
	}
	return t
}

// showStatus prints the cluster status once or, if watch is set, repeatedly until ctx is canceled.
func showStatus(ctx context.Context, s *session.Session, watch bool, printFn func(*display.Screen, *operations.Status)) error {
	return s.PollStatus(ctx, watch, func(st *operations.Status) (bool, error) {
		if s.JSON {
			return false, s.PrintJSON(st)
		}
		page, flush := s.Out.Buffered()
		printFn(page, st)
		if watch {
			if s.Out.Terminal {
				s.Out.Clear()
			}
			fmt.Fprintf(page, "\n%s, from %s. Press Ctrl-C to stop watching.\n\n", st.At.UTC().Format("15:04:05 UTC"), cmp.Or(st.Asked, "the server"))
		}
		return false, flush()
	})
}
