//go:build integration

package sim

import (
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"holdfast/internal/telemetry"
	"holdfast/meta"
)

const (
	// campaignRetryLimit is the maximum time until a planned campaign among three replicas is
	// retried. A round takes 600 ms, whereas plain Raft takes up to 2 s.
	campaignRetryLimit = 800 * time.Millisecond
	// minVoteDelay is how long a drive must not vote after a crash, minus one tick.
	minVoteDelay = 1900 * time.Millisecond
)

// watchLogs matches pattern against all server logs until stop is called. The pattern must have one
// capture group. matches returns the time when each captured value was first logged.
func (c *cluster) watchLogs(pattern string) (matches func() map[string]time.Time, stop func()) {
	var mu sync.Mutex
	first, match, before := map[string]time.Time{}, regexp.MustCompile(pattern), c.level.Level()
	c.level.Set(min(before, telemetry.LevelDetail))
	c.history.setListener(func(line []byte) {
		mu.Lock()
		defer mu.Unlock()
		if m := match.FindSubmatch(line); m != nil && first[string(m[1])].IsZero() {
			first[string(m[1])] = time.Now()
		}
	})
	matches = func() map[string]time.Time {
		mu.Lock()
		defer mu.Unlock()
		return maps.Clone(first)
	}
	return matches, func() {
		c.history.setListener(nil)
		c.level.Set(before)
	}
}

// loseAndRestoreQuorum leaves one of three nodes campaigning without a quorum, and then restarts a
// second node that lacks the latest entries of all groups. Only the first can win, so it must still
// be campaigning. If the second had crashed, it must not vote immediately.
func loseAndRestoreQuorum(c *cluster, behind *node) bool {
	// corruption that is detected late would reopen a drive
	if len(c.nodes) != 3 || len(behind.data) != 1 || c.everCorrupted {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == behind })
	ahead, dead, crashed := others[0], others[1], c.rand.IntN(2) == 0
	c.logEvent("%s goes down (crash: %v), and the others restart", behind.name, crashed)
	if crashed {
		behind.crash()
	}
	behind.stop()
	ahead.stop()
	dead.stop()
	ahead.start()
	dead.start()
	c.probeGroups("a restart of two nodes", behind, reopenLimit) // every group now has an entry in a new term
	c.logEvent("%s is dead, and %s restarts", dead.name, ahead.name)
	dead.crash()
	ahead.stop()
	ahead.start()
	time.Sleep(maxOpenTime + c.randomDuration(5*time.Second))

	heard, end := c.watchLogs(`msg="a replica leads its group".* group=(\d+)`)
	defer end()
	behind.startIfDown()
	defer dead.startIfDown()
	if !c.await(reopenLimit, func() bool { return len(heard()) > int(meta.DefaultGroups) }) {
		c.t.Errorf("only %d groups have a leader %s after the majority is back", len(heard()), reopenLimit)
		return true
	}
	elected := slices.SortedFunc(maps.Values(heard()), time.Time.Compare)
	first, spread := elected[0].Sub(behind.proc.disk.openedAt()), elected[len(elected)-1].Sub(elected[0])
	c.logEvent("the first group had a leader %s after the drive was opened, and the last %s later", first, spread)
	if spread > campaignRetryLimit {
		c.t.Errorf("the last group had a leader %s after the first; want %s at most", spread, campaignRetryLimit)
	}
	if crashed && first < minVoteDelay {
		c.t.Errorf("%s voted %s after it opened a drive that had crashed; want %s at least", behind.name, first, minVoteDelay)
	}
	return true
}
