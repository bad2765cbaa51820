package operations

import (
	"testing"

	"holdfast/cluster"
	"holdfast/cluster/repair"
)

func TestAvailabilityNowAndAfterStop(t *testing.T) {
	all, none := Availability{Reads: true, Writes: true}, Availability{}
	for name, c := range map[string]struct {
		fault      fault
		now, after Availability
	}{
		"healthy":             {func(*rpcCluster) {}, all, all},
		"full":                {onDrives(6, func(d *cluster.DriveView) { d.Status.ReadOnly = true }), all, all},
		"another node down":   {func(v *rpcCluster) { v.kill(driveID(2, 0), driveID(2, 1)) }, all, none},
		"a node just stopped": {func(v *rpcCluster) { v.hosts[2].Stop() }, all, none},
		"own drives down":     {func(v *rpcCluster) { v.kill(driveID(0, 0), driveID(0, 1)) }, all, all},
		"repairs queued":      {func(v *rpcCluster) { v.workers[1].stats = repair.Stats{Queued: 1} }, all, Availability{Writes: true}},
		"the only relay": {func(v *rpcCluster) {
			v.editView = func(view *cluster.View) {
				view.Links = []cluster.LinkView{{From: nodeID(1), To: nodeID(2), Relay: nodeID(0)}}
			}
		}, all, none},
		"voters catching up": {func(v *rpcCluster) {
			for i, m := range v.status[1].Members {
				v.status[1].Members[i].Uninformed = m.Drive != v.status[1].Leader
			}
		}, all, none},
		"two nodes down": {func(v *rpcCluster) { v.kill(driveID(1, 0), driveID(1, 1), driveID(2, 0), driveID(2, 1)) }, none, none},
	} {
		t.Run(name, func(t *testing.T) {
			v := newRPCCluster(t, 3)
			c.fault(v)
			if now, after := v.operators[0].DataAvailability(), v.operators[0].AvailabilityAfterStop(t.Context()); now != c.now || after != c.after {
				t.Errorf("now %+v, after a stop %+v", now, after)
			}
		})
	}
}
