package diagnostics

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const mib = 1 << 20

// evenReport describes equal nodes with one drive each, in which nothing is saturated.
func evenReport(nodes int) *Report {
	r := &Report{Objects: &ObjectsResult{DataShards: 2, ParityShards: 1, Put: 20 * mib}}
	for i := range nodes {
		name := fmt.Sprint("n", i)
		r.CPUs = append(r.CPUs, CPUResult{Node: name, Rate: int64(400+100*i) * mib})
		r.Drives = append(r.Drives, DriveResult{Node: name, Path: "/d", Write: 500 * mib, Read: 900 * mib, Sync: time.Duration(1+2*i) * time.Millisecond})
		r.Objects.Nodes = append(r.Objects.Nodes, NodeRequests{Node: name, Put: Requests{Median: 50 * time.Millisecond}, Commit: 5 * time.Millisecond, CPUBusy: 0.3})
		for j := range nodes {
			if i != j {
				r.Links = append(r.Links, LinkResult{From: name, To: fmt.Sprint("n", j), Rate: 1000 * mib, RoundTrip: time.Millisecond})
			}
		}
	}
	return r
}

// editLinks changes the links between the given nodes, or all links of one node.
func editLinks(r *Report, edit func(*LinkResult), nodes ...string) {
	for i := range r.Links {
		if l := &r.Links[i]; !slices.ContainsFunc(nodes, func(n string) bool { return n != l.From && n != l.To }) {
			edit(l)
		}
	}
}

func TestBottlenecks(t *testing.T) {
	delay := func(l *LinkResult) { l.RoundTrip = 80 * time.Millisecond }
	throttle := func(l *LinkResult) { l.Rate = 9 * mib }
	editNodes := func(r *Report, edit func(*NodeRequests)) {
		for i := range r.Objects.Nodes {
			edit(&r.Objects.Nodes[i])
		}
	}
	for name, c := range map[string]struct {
		plant func(*Report)
		want  string
	}{
		"nothing":      {func(*Report) {}, "[concurrency:]"},
		"slow writes":  {func(r *Report) { r.Drives[1].Write = 40 * mib }, "[drive:n1:/d]"},
		"slow reads":   {func(r *Report) { r.Drives[1].Read = 40 * mib }, "[drive:n1:/d]"},
		"slow syncs":   {func(r *Report) { r.Drives[2].Sync = time.Second }, "[drive:n2:/d]"},
		"hung drive":   {func(r *Report) { r.Drives[0] = DriveResult{Node: "n0", Path: "/d", Error: "hung"} }, "[drive:n0:/d]"},
		"cached reads": {func(r *Report) { r.Drives[1].Read = 0 }, "[concurrency:]"},
		"a hard disk":  {func(r *Report) { r.Drives[1].Rotational, r.Drives[1].Write = true, 100*mib }, "[concurrency:]"},
		"one link":     {func(r *Report) { editLinks(r, delay, "n0", "n2") }, "[network:n0 and n2]"},
		"one node":     {func(r *Report) { editLinks(r, throttle, "n1") }, "[network:n1]"},
		"starved node": {func(r *Report) { r.CPUs[1].Rate, r.Drives[1].Write = 30*mib, mib; editLinks(r, delay, "n1") }, "[cpu:n1]"},
		"two faults":   {func(r *Report) { r.Drives[0].Write = mib; editLinks(r, delay, "n2") }, "[drive:n0:/d network:n2]"},
		"all links":    {func(r *Report) { editLinks(r, throttle) }, "[network:]"},
		"all drives":   {func(r *Report) { r.Objects.Put = 900 * mib }, "[drive:]"},
		"all CPUs":     {func(r *Report) { editNodes(r, func(n *NodeRequests) { n.CPUBusy = 0.97 }) }, "[cpu:]"},
		"metadata":     {func(r *Report) { editNodes(r, func(n *NodeRequests) { n.Commit = 40 * time.Millisecond }) }, "[metadata:]"},
		"errors":       {func(r *Report) { r.Objects.Nodes[1].Error = "PUT: no quorum" }, "[requests:n1]"},
		"killed node":  {func(r *Report) { r.Drives[1].Error, r.Skipped = "EOF", []Skipped{{Subject: "node n1"}} }, "[concurrency:]"},
		"no PUT":       {func(r *Report) { r.Objects = nil }, "[]"},
	} {
		for _, nodes := range []int{3, 4} {
			r := evenReport(nodes)
			c.plant(r)
			var got []string
			for _, b := range r.Bottlenecks() {
				got = append(got, b.Kind+":"+b.Subject)
			}
			if fmt.Sprint(got) != c.want {
				t.Errorf("%s, %d nodes: got %v, want %s", name, nodes, r.Bottlenecks(), c.want)
			}
		}
	}
}
