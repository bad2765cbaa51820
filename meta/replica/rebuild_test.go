package replica_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// A replica that cannot read its state still votes, but its replacement cannot vote until it has
// caught up. With another member offline, the group would lose its quorum.
func TestReplicaNeededForQuorumIsNotRebuilt(t *testing.T) {
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprint("members=", members), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var failing atomic.Bool
				s := newCustomSim(t, 1, members, 1, members, 1, func(s *sim) {
					s.cfg.Answer = func(r fsm.Reader, g uint32, q *metapb.Query) (*metapb.Answer, error) {
						if failing.Load() {
							return nil, fmt.Errorf("%w: injected by test", fsm.ErrCorrupt)
						}
						return testAnswer(r, g, q)
					}
				})
				s.putKeys(1, 5)
				bad := s.waitForLeader(1)
				failing.Store(true)
				if _, err := s.host(bad).Query(t.Context(), 1, &metapb.Query{Key: "1"}); err == nil {
					t.Fatal("the replica can read its state")
				}
				failing.Store(false)
				time.Sleep(3 * time.Second) // wait for the leadership transfer, if there is another member
				down := (bad + 1) % members
				if down == s.waitForLeader(1) {
					down = (bad + 2) % members
				}
				if members > 1 {
					s.crash(down)
					time.Sleep(3 * time.Second)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if err := s.host(s.waitForLeader(1)).MoveReplica(ctx, 1, s.drives[bad].ID, s.drives[bad].ID); !kind.Is(err, kind.Conflict) {
					t.Errorf("rebuilding a replica that is needed for the quorum: got %v, want a conflict", err)
				}
				s.putKeys(1, 5)
				if members > 1 {
					s.start(down)
					time.Sleep(3 * time.Second)
					s.moveOnLeader(1, s.drives[bad].ID, s.drives[bad].ID)
					s.healAndVerify()
				}
				s.close()
			})
		})
	}
}
