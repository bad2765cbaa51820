package census

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// Report holds the results of verifying the drives.
type Report struct {
	Scheme                    erasure.Scheme
	ActiveNodes, ActiveDrives int
	Groups, Replicas, Factor  int // Factor is the number of voters in the largest group
	StaleReplicas             int // replicas on drives that are no longer group members
	Records                   int // number of data IDs
	Shards                    int // shards found and verified
	Bytes                     int64
	Consistent                int // records whose shards are all present and match their parity
	Degraded                  int // records with fewer than k+m intact shards
	Uneven                    int // records with more shards on one node than an even distribution requires
	Unsafe                    int // records that would not survive the loss of one node
	Orphans                   int // shards that no record references
	OrphanBytes               int64
	Garbage, Queued           int
	Took                      time.Duration

	perNode int
	nodeOf  map[id.Drive]string
	states  map[id.Drive]metapb.Drive_State

	mu       sync.Mutex
	findings map[string][]string
}

// maxFindings is the maximum number of findings kept per category.
const maxFindings = 10

func (r *Report) addFinding(category, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.findings == nil {
		r.findings = map[string][]string{}
	}
	if len(r.findings[category]) < maxFindings {
		r.findings[category] = append(r.findings[category], fmt.Sprintf(format, args...))
	}
}

func (r *Report) addShards(shards int, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Shards, r.Bytes = r.Shards+shards, r.Bytes+bytes
}

// incrementConsistent increments the number of data IDs whose parity shards match their data
// shards.
func (r *Report) incrementConsistent() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Consistent++
}

// addRecord adds one data record to the totals. missing is the number of its shards that are
// missing, and shardsPerNode is the number of its shards on each node.
func (r *Report) addRecord(missing int, shardsPerNode map[string]int, parity int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Records++
	if missing > 0 {
		r.Degraded++
	}
	most := 0
	for _, n := range shardsPerNode {
		most = max(most, n)
	}
	if most > r.perNode {
		r.Uneven++
	}
	if most > parity {
		r.Unsafe++
	}
}

// Err returns an error that lists the findings, or nil if the cluster has full redundancy. Full
// redundancy means that every shard is intact and that every group has a complete set of identical
// replicas.
func (r *Report) Err() error {
	var all []string
	for what, found := range r.findings {
		for _, f := range found {
			all = append(all, what+": "+f)
		}
	}
	if r.Queued > 0 {
		all = append(all, fmt.Sprintf("repair: %d records are queued", r.Queued))
	}
	if len(all) == 0 {
		return nil
	}
	slices.Sort(all)
	return errors.New(strings.Join(all, "\n"))
}

func (r *Report) String() string {
	return fmt.Sprintf("census: verified %d shards (%.1f MB) of %d records with scheme %s on %d drives of %d nodes; parity matches for %d records; "+
		"%d records degraded, %d unsafe, %d uneven; "+
		"compared %d replicas of %d groups by hash, %d per group; %d orphaned shards, %d stale replicas, %d garbage records, %d queued for repair; %s",
		r.Shards, float64(r.Bytes)/1e6, r.Records, r.Scheme, r.ActiveDrives, r.ActiveNodes, r.Consistent, r.Degraded, r.Unsafe, r.Uneven,
		r.Replicas, r.Groups, r.Factor, r.Orphans, r.StaleReplicas, r.Garbage, r.Queued, r.Took.Round(100*time.Millisecond))
}
