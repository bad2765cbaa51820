package placement

import (
	"slices"
	"testing"

	"holdfast/internal/id"
)

// roleRequest returns a request for nodes with three data drives each. Node n has metadata[n]
// metadata drives and is in zone zones[n], if given.
func roleRequest(metadata []int, zones string) RoleRequest {
	var req RoleRequest
	for n, count := range metadata {
		for d := range 3 + count {
			c := Candidate{ID: id.Drive{byte(n + 1), byte(d)}, Node: id.Node{byte(n + 1)}, Healthy: true}
			if zones != "" {
				c.Zone = zones[n : n+1]
			}
			if d < 3 {
				req.Data = append(req.Data, c)
			} else {
				req.Metadata = append(req.Metadata, c)
			}
		}
	}
	return req
}

func TestRolesPreferMetadataDrivesWithinFailureDomains(t *testing.T) {
	for _, c := range []struct {
		name                          string
		metadata                      []int
		zones                         string
		voters, onMetadata, maxOnNode int
	}{
		{"one node with one", []int{1}, "", 1, 1, 1},
		{"one node with two", []int{2}, "", 3, 2, 3},
		{"four nodes with one each", []int{1, 1, 1, 1}, "", 3, 3, 1},
		{"four nodes with two each", []int{2, 2, 2, 2}, "", 5, 5, 2},
		{"all on one of four nodes", []int{3, 0, 0, 0}, "", 3, 1, 1},
		{"all in one of three zones", []int{1, 1, 1, 0, 0}, "xxxyz", 3, 1, 1},
		{"none left", []int{0, 0, 0, 0}, "", 5, 0, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			req := roleRequest(c.metadata, c.zones)
			req.Voters, req.DataCopies = c.voters, 3
			for req.Group = range uint32(17) {
				req.Held = nil
				voters, standbys := Roles(req)
				onMetadata, onNode := 0, map[byte]int{}
				for _, d := range voters {
					if indexOfDrive(req.Metadata, d) >= 0 {
						onMetadata++
					}
					if onNode[d[0]]++; onNode[d[0]] > c.maxOnNode {
						t.Errorf("group %d has %d voters on node %d", req.Group, onNode[d[0]], d[0])
					}
				}
				if len(voters) != c.voters || onMetadata != c.onMetadata || len(standbys) != max(0, 3-(c.voters-onMetadata)) {
					t.Fatalf("group %d: %d voters, %d on metadata drives, %d standbys", req.Group, len(voters), onMetadata, len(standbys))
				}
				for _, d := range standbys {
					if slices.Contains(voters, d) || indexOfDrive(req.Data, d) < 0 {
						t.Errorf("group %d: standby on %s", req.Group, d)
					}
				}
			}
		})
	}
}

func TestRolesKeepReplicasOnDataDrives(t *testing.T) {
	req := roleRequest([]int{1, 1, 1, 1}, "")
	req.Voters, req.DataCopies = 3, 3
	req.Held = []id.Drive{{1, 2}, {2, 0}, {2, 1}, {3, 2}, {4, 1}}
	for req.Group = range uint32(17) {
		voters, got := Roles(req)
		want := slices.DeleteFunc([]id.Drive{{1, 2}, {2, 0}, {3, 2}, {4, 1}}, func(d id.Drive) bool {
			return !slices.ContainsFunc(voters, func(v id.Drive) bool { return v[0] == d[0] })
		})
		if !slices.Equal(got, want) {
			t.Errorf("group %d has standbys on %v, want %v", req.Group, got, want)
		}
	}
}

func TestRolesLoadMetadataDrivesEvenly(t *testing.T) {
	req, load := roleRequest([]int{1, 1, 1, 1}, ""), map[id.Drive]int{}
	req.Voters = 3
	for req.Group = range uint32(17) {
		voters, _ := Roles(req)
		for _, d := range voters {
			load[d]++
		}
	}
	for _, c := range req.Metadata {
		if n := load[c.ID]; n < 12 || n > 13 {
			t.Errorf("drive %s has %d of 51 voters", c.ID, n)
		}
	}
}

func TestStandbysShareNodesWithVoters(t *testing.T) {
	req := roleRequest([]int{1, 1, 1, 1, 1, 1, 1, 1}, "")
	req.Voters, req.DataCopies = 5, 5
	for n := range byte(5) { // a new group starts with voters on data drives
		req.Held = append(req.Held, id.Drive{n + 1, 0})
	}
	for req.Group = range uint32(17) {
		voters, standbys := Roles(req)
		for _, v := range voters {
			if !slices.ContainsFunc(standbys, func(d id.Drive) bool { return d[0] == v[0] }) {
				t.Errorf("group %d has a voter but no standby on node %d", req.Group, v[0])
			}
		}
	}
}
