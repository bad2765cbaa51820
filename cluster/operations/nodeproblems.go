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

// applyNodeConditions copies the reasons why drives are not open from the node reports into cs. Only
// a drive's own node knows the reason, because status polls do not include unopened drives. It
// returns messages about unopened directories that are not in the layout, and about the nodes'
// other problems.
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

// findOfflineDrive returns the offline, non-retired drive at path on node n, or nil if there is
// none.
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

// versionMismatchProblems returns a message listing each node's version if the versions differ.
func versionMismatchProblems(p *clusterState, reports []nodeReport) []string {
	names := map[string][]string{}
	for i := range reports {
		if r := &reports[i]; r.err == nil && r.Version != "" {
			names[r.Version] = append(names[r.Version], p.nodeName(r.node.ID))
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
