// Package clitest provides sample cluster statuses and terminal fixtures for the tests of the
// commands.
package clitest

import (
	"fmt"
	"time"

	"holdfast/cluster/operations"
)

// Time is the time at which the sample statuses were taken.
var Time = time.Date(2026, 11, 20, 10, 0, 0, 0, time.UTC)

// HealthyStatus returns the status of a healthy cluster with one front node and four storage nodes
// of two drives each.
func HealthyStatus() *operations.Status {
	s := &operations.Status{
		Version: "0.3.0", Cluster: "3f2a91c07b1d4e5f8a9b0c1d2e3f4a5b", Scheme: "5+3", Layout: 412, At: Time, Asked: "node1",
		Redundancy: operations.Redundancy{Full: true, MayFail: operations.MayFail{Drives: operations.Tolerance{Reads: 3, Writes: 2}, Nodes: &operations.Tolerance{Reads: 1, Writes: 1}}},
		Repair:     operations.RepairStatus{FullRedundancy: true, Rebuilt: 12, RebuiltBytes: 48 << 20, Reclaimed: 4_210, AfterSeconds: 900},
		Rebalance:  operations.RebalanceStatus{LimitPerNode: 64 << 20, LimitDefault: true, Surveyed: true, Scanned: 12_000, MovedReplicas: 3},
		Scrub:      operations.ScrubStatus{ScrubFindings: operations.ScrubFindings{Verified: 96_000}, Oldest: Time.Add(-26 * time.Hour)},
		Capacity:   operations.Capacity{Total: 8 << 40, Free: 5 << 40, Usable: 5 << 40, UsableFree: 25 << 40 / 8},
	}
	for n := 1; n <= 5; n++ {
		node := operations.NodeStatus{
			ID: fmt.Sprintf("%d%031x", n, 0xabc), Name: fmt.Sprintf("node%d", n), Zone: fmt.Sprintf("rack%d", n), S3: fmt.Sprintf("10.0.0.%d:9000", n), Peer: fmt.Sprintf("10.0.0.%d:9001", n),
			State: operations.StateActive, Alive: true, Storage: n < 5, Since: Time.Add(-time.Hour), Version: "0.3.0", Responded: true,
		}
		if n == 5 {
			node.Name = "front1"
			s.Nodes = append(s.Nodes, node)
			continue
		}
		node.Drives, node.Leads = 2, 4
		if n == 1 {
			node.Leads = 5
		}
		s.Nodes = append(s.Nodes, node)
		for d := range 2 {
			s.Drives = append(s.Drives, operations.DriveStatus{
				ID: fmt.Sprintf("%d%d%030x", n, d, 0xd0d0), Node: node.ID, NodeName: node.Name, Zone: node.Zone, Path: fmt.Sprintf("/mnt/%c", 'a'+d), State: operations.StateActive,
				Alive: true, Since: Time.Add(-time.Hour), Total: 1 << 40, Free: 5 << 37, Shards: 12_000, Replicas: 11,
			})
		}
		s.Scrub.Nodes = append(s.Scrub.Nodes, operations.NodeScrub{Node: node.ID, Name: node.Name, Total: 24_000, ScrubFindings: operations.ScrubFindings{Verified: 24_000}, Complete: 1, Last: Time.Add(-26 * time.Hour)})
	}
	for g := range uint32(17) {
		n := int(g % 4)
		s.Groups = append(s.Groups, operations.GroupStatus{Number: g, Leader: s.Drives[2*n].ID, LeaderNode: s.Nodes[n].Name, Term: 7, Members: 5, Healthy: 5, Replicas: 5})
	}
	return s
}

// DrainingStatusFunc returns a status function that simulates a drain. Each poll reports the next
// value of shardsLeft, where a negative value means not counted yet. After the last value, the
// drive is retired.
func DrainingStatusFunc(drive int, shardsLeft ...int64) func(int) *operations.Status {
	return func(poll int) *operations.Status {
		s := HealthyStatus()
		s.At = Time.Add(time.Duration(poll) * time.Second)
		d := &s.Drives[drive]
		if poll > len(shardsLeft) {
			d.State = operations.StateRetired
			return s
		}
		d.State = operations.StateDraining
		if left := shardsLeft[poll-1]; left >= 0 {
			d.ShardsLeft, d.BytesLeft, d.ReplicasLeft = new(left), new(left<<20), new(int64(1))
		}
		return s
	}
}
