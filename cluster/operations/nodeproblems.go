package operations

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// applyNodeConditions records in cs the reason why each unopened drive is unavailable. The reasons
// come from the nodes' reports, because status polls do not include unopened drives.
//
// It returns a message for each unopened directory that is not in the layout, and for each other
// problem that a node reported.
func (cs *clusterState) applyNodeConditions(reports []nodeReport) (problems []string) {
	v := *cs.View // copy, because the View is shared
	v.Drives = slices.Clone(v.Drives)
	cs.advice = map[id.Drive]string{}
	for i := range reports {
		r := &reports[i]
		name := cs.nodeName(r.node.ID)
		for _, u := range r.Unopened {
			d := findOfflineDrive(v.Drives, r.node.ID, u.Path)
			if d == nil {
				problems = append(problems, fmt.Sprintf("node %s is not using its data directory %s: %s. %s", name, u.Path, u.Reason, cmp.Or(u.Advice, diskAdvice)))
				continue
			}
			d.Status.Out, d.Status.Reason, cs.advice[d.ID] = true, u.Reason, u.Advice
		}
		for _, text := range r.Problems {
			problems = append(problems, fmt.Sprintf("node %s: %s", name, text))
		}
	}
	cs.DriveSet = shardmove.NewDriveSet(&v)
	return problems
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

// versionMismatchProblems checks whether the nodes run different software versions. If they do, it
// returns a message that lists each node's version.
func versionMismatchProblems(cs *clusterState, reports []nodeReport) []string {
	names := map[string][]string{}
	for i := range reports {
		if r := &reports[i]; r.err == nil && r.Version != "" {
			names[r.Version] = append(names[r.Version], cs.nodeName(r.node.ID))
		}
	}
	if len(names) < 2 {
		return nil
	}
	var each []string
	for _, v := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[v])
		each = append(each, v+" on "+strings.Join(names[v], ", "))
	}
	return []string{"nodes run different versions: " + strings.Join(each, "; ") + ". Run `holdfast admin upgrade status` for the next step"}
}
