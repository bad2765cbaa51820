package replica_test

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/fsm"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// coldReadCounter counts the reads that find a Current record, a manifest or a data record. In a
// large group, each of these reads needs a table block that is not cached. The other reads are of
// a few cached counters, or of missing keys, which Bloom filters exclude.
type coldReadCounter struct {
	fsm.Store
	reads *atomic.Int64
}

func (c coldReadCounter) Get(key []byte) ([]byte, error) {
	value, err := c.Store.Get(key)
	if value != nil && strings.IndexByte("cvd", key[0]) >= 0 {
		c.reads.Add(1)
	}
	return value, err
}

// putShardedObject returns a command that stores an object with 12+4 shards in group 1.
func putShardedObject(key string) *metapb.Command {
	cmd := putObject(key, []byte{1})
	m := cmd.GetPutVersion().Manifest
	part := m.Parts[0]
	part.Inline, part.DataId = nil, append(binary.BigEndian.AppendUint32(nil, 1), m.VersionId[4:]...)
	part.Placement = &metapb.Placement{Layout: &metapb.Layout{K: 12, M: 4, BlockLen: 4096, Length: 1}}
	for n := range byte(16) {
		part.Placement.Drives = append(part.Placement.Drives, slices.Repeat([]byte{n + 1}, id.Size))
	}
	return cmd
}

func deleteObject(key string) *metapb.Command {
	return &metapb.Command{Bucket: benchBucket[:], Key: key, Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{}}}
}

func TestStandbyColdReads(t *testing.T) {
	slowtest.Integration(t)
	const (
		objects, clients = 2000, 8
		voterReads       = 3 // per overwrite or deletion
	)
	for _, c := range []struct {
		name       string
		sameHost   bool
		commitTime time.Duration // of the standby's KV
		want       float64
	}{
		{"on the host of a voter", true, 0, 0},
		{"on the host of a voter and a slow disk", true, 3 * time.Second, 0},
		{"on another host", false, 0, voterReads},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var reads atomic.Int64
				s := newCustomSim(t, 1, 2, 2, 1, 1, func(s *sim) {
					s.cfg.KeepEntries, s.cfg.LogBytes, s.cfg.CacheBytes, s.cfg.Answer = 0, 0, 0, fsm.Answer
					s.cfg.Apply = func(store fsm.Store, group uint32, index uint64, cmd *metapb.Command) (*metapb.Result, error) {
						return fsm.Apply(coldReadCounter{store, &reads}, group, index, cmd)
					}
					for _, d := range s.drives {
						d.Disk.SegmentBytes = 1 << 20
					}
				})
				voter := s.members()[0].Drive
				standby := s.drives[slices.IndexFunc(s.drives, func(d *replicatest.Drive) bool {
					return d.ID != voter && (s.hostIndex(d.ID) == s.hostIndex(voter)) == c.sameHost
				})]
				standby.KV.CommitTime = c.commitTime
				s.setRole(standby.ID, replica.Standby)
				time.Sleep(time.Minute)
				standbyReads := func(command func(key string) *metapb.Command) float64 {
					reads.Store(0)
					runConcurrently(objects, clients, func(_, i int) {
						if res, err := s.client().Apply(t.Context(), 1, command(fmt.Sprint(i))); err != nil || res.Kind != 0 {
							t.Errorf("command %d: %v, %v", i, res, err)
						}
					})
					time.Sleep(time.Minute)
					s.waitEqual(1)
					return float64(reads.Load())/objects - voterReads
				}
				standbyReads(putShardedObject)
				overwrite, deletion := standbyReads(putShardedObject), standbyReads(deleteObject)
				t.Logf("cold reads of the standby: %.2f per overwrite, %.2f per deletion", overwrite, deletion)
				if overwrite != c.want || deletion != c.want {
					t.Errorf("want %.0f cold reads per command", c.want)
				}
				s.close()
			})
		})
	}
}

// The lag of a standby is the age of the changes that would be lost with the voters. It must not
// depend on how many stored entries the standby has yet to apply.
func TestStandbyLagIgnoresApplyBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, voters, standbys, _ := newStandbySim(t, 1, 1, func(s *sim) { s.cfg.KeepEntries, s.cfg.LogBytes = 0, 0 })
		time.Sleep(time.Minute)
		slow := s.drives[standbys[0]]
		slow.KV.CommitTime = time.Minute
		s.crash(standbys[1])
		s.putKeys(1, 100)
		time.Sleep(20 * time.Second)
		leader, local := s.host(voters[0]), s.host(standbys[0]).Status(t.Context()).Groups[1].Replicas[0]
		if commit := leader.Status(t.Context()).Groups[1].Commit; local.Last != commit || local.Applied >= commit {
			t.Errorf("the standby stored %d and applied %d of %d entries, want all stored and some unapplied", local.Last, local.Applied, commit)
		}
		if lag := leader.StandbyLag(1); lag > time.Second {
			t.Errorf("lag is %s, although the standby has stored every entry", lag)
		}
		time.Sleep(5 * time.Minute)
		s.close()
	})
}
