package operations

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/latency"
	"holdfast/internal/telemetry"
	"holdfast/proto/metapb"
)

func repeatedLatency(n int, d time.Duration) latency.Snapshot {
	var h latency.Histogram
	for range n {
		h.Observe(d)
	}
	return h.Snapshot()
}

// loadFixture is a healthy cluster of the nodes n0 to n3, with the drives /d0 and /d1 each.
type loadFixture struct {
	view    cluster.View
	reports []nodeReport
}

func newLoadFixture(rotational bool) *loadFixture {
	f := &loadFixture{}
	for n := range byte(4) {
		name := fmt.Sprint("n", n)
		r := nodeReport{node: &cluster.NodeView{ID: id.Node{n + 1}, Name: name, PeerAddress: name}}
		r.Load = &telemetry.Load{Drives: map[string]latency.Disk{}, Peers: map[string]latency.Snapshot{}, CPUUse: 0.5, CPUWait: 0.05, Cores: 4}
		f.reports = append(f.reports, r)
		for d := range byte(2) {
			drive := cluster.DriveView{ID: id.Drive{n, d}, Node: r.node.ID, Alive: true, State: metapb.Drive_ACTIVE}
			drive.Status.Path, drive.Status.Rotational = fmt.Sprint("/d", d), rotational
			f.view.Drives = append(f.view.Drives, drive)
		}
	}
	f.setAllSyncs(100, 5*time.Millisecond)
	for a := range 4 {
		for b := range a {
			f.setLink(a, b, time.Millisecond)
		}
	}
	return f
}

func (f *loadFixture) setSyncs(node, drive byte, s latency.Snapshot) {
	f.reports[node].Load.Drives[id.Drive{node, drive}.String()] = latency.Disk{Sync: s}
}

func (f *loadFixture) setAllSyncs(n int, d time.Duration) {
	for i := range byte(8) {
		f.setSyncs(i/2, i%2, repeatedLatency(n, d))
	}
}

func (f *loadFixture) setLink(a, b int, d time.Duration) {
	f.reports[a].Load.Peers[fmt.Sprint("n", b)] = repeatedLatency(12, d)
	f.reports[b].Load.Peers[fmt.Sprint("n", a)] = repeatedLatency(12, d)
}

func TestFindSlowdowns(t *testing.T) {
	const ms = time.Millisecond
	slowDrive := func(f *loadFixture) { f.setSyncs(2, 1, repeatedLatency(40, 300*ms)) }
	slowNetwork := func(f *loadFixture) {
		for other := range 3 {
			f.setLink(3, other, 80*ms)
		}
	}
	for _, c := range []struct {
		name       string
		rotational bool
		plant      func(*loadFixture)
		want       string // start of the only message
	}{
		{"healthy", false, func(*loadFixture) {}, ""},
		{"idle", false, func(f *loadFixture) { f.setAllSyncs(0, 0); f.setSyncs(0, 0, repeatedLatency(2, 3*time.Second)) }, ""},
		{"older release", false, func(f *loadFixture) { f.reports[1].Load = nil }, ""},
		{"slow SSD", false, slowDrive, "drive n2:/d1 is slow: a sync takes 300ms, compared with 5ms"},
		{"slow hard disk", true, slowDrive, "drive n2:/d1 is slow"},
		{"one stall", false, func(f *loadFixture) {
			f.setSyncs(0, 0, repeatedLatency(100, ms).Add(repeatedLatency(8, 4*time.Second)))
		}, ""},
		{"all hard disks busy", true, func(f *loadFixture) { f.setAllSyncs(100, 2*time.Second) }, ""},
		{"one hard disk busy", true, func(f *loadFixture) { f.setSyncs(0, 0, repeatedLatency(900, 600*ms)) }, ""},
		{"hard disk among SSDs", false, func(f *loadFixture) { slowDrive(f); f.view.Drives[5].Status.Rotational = true }, ""},
		{"only drive in use", false, func(f *loadFixture) { f.setAllSyncs(0, 0); f.setSyncs(1, 0, repeatedLatency(9, 2*time.Second)) }, "drive n1:/d0 is slow: a sync takes 2s."},
		{"slow network", false, slowNetwork, "the network to node n3 is slow: a round trip takes 80ms, compared with 1ms"},
		{"slow network among jittery links", false, func(f *loadFixture) {
			for _, r := range f.reports {
				for peer, s := range r.Load.Peers {
					r.Load.Peers[peer] = s.Add(repeatedLatency(8, 90*ms))
				}
			}
			slowNetwork(f)
		}, "the network to node n3 is slow"},
		{"one slow link", false, func(f *loadFixture) { f.setLink(0, 2, 80*ms) }, "the network between n0 and n2 is slow"},
		{"stopped node", false, func(f *loadFixture) { f.reports[3].err = context.DeadlineExceeded }, ""},
		{"node too slow to report", false, func(f *loadFixture) {
			f.setLink(0, 3, 600*ms)
			f.reports[3].err = context.DeadlineExceeded
		}, "node n3 is overloaded or has a slow network"},
		{"stalled node", false, func(f *loadFixture) {
			f.reports[3].err, f.reports[3].stalled = context.DeadlineExceeded, true
		}, "node n3 is overloaded, suspended or still starting"},
		{"saturated node", false, func(f *loadFixture) { f.reports[1].Load.CPUUse = 3.9 }, "node n1 is overloaded: it uses 3.9 of 4"},
		{"starved node whose drives and links look slow", false, func(f *loadFixture) {
			slowNetwork(f)
			f.setSyncs(3, 0, repeatedLatency(40, 100*ms))
			f.setSyncs(3, 1, repeatedLatency(40, 100*ms))
			f.reports[3].Load.CPUWait = 2
		}, "node n3 is overloaded: on average, 2.0 threads are waiting"},
	} {
		f := newLoadFixture(c.rotational)
		c.plant(f)
		got := findSlowdowns(&f.view, f.reports)
		if len(got) != min(1, len(c.want)) || len(got) == 1 && !strings.HasPrefix(got[0].Message, c.want) {
			t.Errorf("%s: got %+v, want %q", c.name, got, c.want)
		}
	}
}

func TestStatusDistinguishesStalledNodeFromStoppedNode(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1})
	w.peers = map[id.Node]string{nodeID(2): "stalled:9001", nodeID(3): "stopped:9001"}
	w.kill(driveID(2, 0), driveID(3, 0))
	o := w.newOperator(func(cfg *Config) {
		cfg.IsStalled = func(_ context.Context, address string) bool { return address == "stalled:9001" }
	})
	if slow := o.Status(t.Context()).Slow; len(slow) != 1 || slow[0].Node != "node2" || slow[0].Kind != SlowCPU {
		t.Errorf("got %+v, want only node2 to be short of CPU", slow)
	}
}
