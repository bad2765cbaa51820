package operations

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// applyNodeConditions records in cs the reason why each unopened drive is unavailable. The reasons
// come from the nodes' reports, because status polls do not include unopened drives.
//
// It returns a problem for each unopened directory that is not in the layout.
func (cs *clusterState) applyNodeConditions(reports []nodeReport) (unused health.List) {
	v := *cs.View // copy, because the View is shared
	v.Drives = slices.Clone(v.Drives)
	cs.advice = map[id.Drive]string{}
	for i := range reports {
		r := &reports[i]
		for _, u := range r.Unopened {
			d := findOfflineDrive(v.Drives, r.node.ID, u.Path)
			if d == nil {
				unused.Add(health.DriveUnused, r.subject(), cmp.Or(u.Advice, diskAdvice), "node %s is not using its data directory %s: %s", displayName(r.node), u.Path, u.Reason)
				continue
			}
			d.Status.Out, d.Status.Reason, cs.advice[d.ID] = true, u.Reason, u.Advice
		}
	}
	cs.DriveSet = shardmove.NewDriveSet(&v)
	return unused
}

// findOfflineDrive returns the drive at path on node n if that drive is offline and not retired.
// Otherwise it returns nil.
func findOfflineDrive(drives []cluster.DriveView, n id.Node, path string) (found *cluster.DriveView) {
	for i := range drives {
		d := &drives[i]
		if d.Node != n || d.Alive || d.State == metapb.Drive_RETIRED || filepath.Clean(d.Status.Path) != filepath.Clean(path) {
			continue
		}
		if found == nil || found.State == metapb.Drive_GONE { // prefer the replacement of a lost drive
			found = d
		}
	}
	return found
}

func (r *nodeReport) subject() health.Subject { return health.Subject{Node: r.node.ID.String()} }

func isDown(n *cluster.NodeView) bool { return !n.Alive }

// addDataProblems adds the problems of a node that reduce redundancy. unreachable is the number of
// drives that the reporting node cannot reach.
func (r *nodeReport) addDataProblems(l *health.List, unreachable int) {
	const remedy = "Start it, or check its log, its CPU load and its network. The stats shown here do not include it"
	switch name := displayName(r.node); {
	case r.err != nil && r.node.Alive:
		l.Add(health.NodeUnresponsive, r.subject(), remedy, "node %s did not respond in time", name)
	case r.err != nil:
		l.Add(health.NodeUnreachable, r.subject(), remedy, "node %s is unreachable", name)
	case r.Losses:
		l.Add(health.ShardsMissing, r.subject(), "A scrub is identifying them so that they can be rebuilt from other drives", "a drive of node %s has lost shards", name)
	case len(r.Unverified) > 0:
		l.Add(health.RedundancyReduced, r.subject(), "This is normal after a restart or a recovery, and ends automatically if all metadata groups are available",
			"node %s is checking %s for missing shards", name, pluralize(len(r.Unverified), "drive"))
	}
	if n := r.Unreached - unreachable; n > 0 {
		l.Add(health.NodePartitioned, r.subject(), "This is normal for a few seconds after their node restarts; otherwise check the network",
			"node %s cannot reach %d of the drives that other nodes can", displayName(r.node), n)
	}
	for _, c := range r.Corrupt {
		const remedy = `If this persists, bring missing drives back; if none is missing, this may be the only copy of the metadata: see "Damaged metadata" in docs/recover/lost-drives.md`
		l.Add(health.MetadataCorrupt, health.Subject{Node: r.node.ID.String(), Drive: c.ID}, remedy,
			"metadata on drive %s:%s is corrupt and waiting to be rebuilt: %s", displayName(r.node), c.Path, c.Reason)
	}
}

// addOwnProblems adds the problems that a node has found itself.
func (r *nodeReport) addOwnProblems(l *health.List) {
	prefix := "node " + displayName(r.node) + ": "
	for _, p := range r.Problems {
		p.Subject.Node, p.Message = r.node.ID.String(), prefix+p.Message
		*l = append(*l, p)
	}
	if len(r.Problems) == 0 {
		addTexts(l, health.Other, r.subject(), prefix, r.Trouble)
	}
	addTexts(l, health.CleanupNeeded, r.subject(), prefix, r.Notes)
}

// addMismatches adds a problem if the nodes differ in their versions or their root credentials.
func addMismatches(l *health.List, reports []nodeReport) {
	if nodes := groupNodes(reports, func(r *nodeReport) string { return r.Version }); len(nodes) > 1 {
		var each []string
		for _, v := range slices.Sorted(maps.Keys(nodes)) {
			each = append(each, v+" on "+nodes[v])
		}
		l.Add(health.VersionsDiffer, wholeCluster(), "Run `holdfast admin upgrade status` for the next step", "nodes run different versions: %s", strings.Join(each, "; "))
	}
	if nodes := groupNodes(reports, func(r *nodeReport) string { return r.RootDigest }); len(nodes) > 1 {
		l.Add(health.CredentialsDiffer, wholeCluster(), "Copy the root credentials (/etc/holdfast/credentials with the package) to all nodes, and restart them one at a time",
			"different root credentials are configured on %s", strings.Join(slices.Sorted(maps.Values(nodes)), " and on "))
	}
}

// groupNodes returns the names of the nodes that report each nonempty value.
func groupNodes(reports []nodeReport, value func(*nodeReport) string) map[string]string {
	names := map[string][]string{}
	for i := range reports {
		if v := value(&reports[i]); v != "" {
			names[v] = append(names[v], displayName(reports[i].node))
		}
	}
	lists := map[string]string{}
	for v := range names {
		lists[v] = strings.Join(slices.Sorted(slices.Values(names[v])), ", ")
	}
	return lists
}
