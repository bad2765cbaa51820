//go:build integration

package sim

import (
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"holdfast/internal/loglevel"
	"holdfast/meta"
)

const (
	// again is how long it may take until a planned campaign among three is tried again: a round has 600 ms. Raft alone takes up to 2 s.
	again = 800 * time.Millisecond
	// abstain is for how long a drive votes for nobody after a crash, less a tick.
	abstain = 1900 * time.Millisecond
)

// overhear watches the logs of all servers until end is called. The pattern captures one value, and heard tells when each value was first logged.
func (c *cluster) overhear(pattern string) (heard func() map[string]time.Time, end func()) {
	var mu sync.Mutex
	first, match, before := map[string]time.Time{}, regexp.MustCompile(pattern), c.level.Level()
	c.level.Set(min(before, loglevel.Detail))
	c.history.listen(func(line []byte) {
		mu.Lock()
		defer mu.Unlock()
		if m := match.FindSubmatch(line); m != nil && first[string(m[1])].IsZero() {
			first[string(m[1])] = time.Now()
		}
	})
	heard = func() map[string]time.Time {
		mu.Lock()
		defer mu.Unlock()
		return maps.Clone(first)
	}
	return heard, func() {
		c.history.listen(nil)
		c.level.Set(before)
	}
}

// majorityReturns leaves one node of three, which campaigns in vain, and brings back a second that lacks the newest entries of all
// groups. Only the first can win, so it must still be trying. If the second has crashed, it must not vote at once.
func majorityReturns(c *cluster, behind *node) bool {
	if len(c.nodes) != 3 || len(behind.data) != 1 || c.spoiled { // damage that is found late has a drive opened again
		return false
	}
	others := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == behind })
	ahead, dead, crashed := others[0], others[1], c.rand.IntN(2) == 0
	c.note("%s goes (by a crash: %v), and the others restart", behind.name, crashed)
	if crashed {
		behind.crash()
	}
	behind.stop()
	ahead.stop()
	dead.stop()
	ahead.start()
	dead.start()
	c.answers("a restart of two nodes", behind, reopen) // each group has a new term, and an entry of it
	c.note("%s is dead, and %s restarts", dead.name, ahead.name)
	dead.crash()
	ahead.stop()
	ahead.start()
	time.Sleep(openTime + c.upTo(5*time.Second))

	heard, end := c.overhear(`msg="a replica leads its group".* group=(\d+)`)
	defer end()
	behind.comeBack()
	defer dead.comeBack()
	if !c.await(reopen, func() bool { return len(heard()) > int(meta.DefaultGroups) }) {
		c.t.Errorf("only %d groups have a leader %s after the majority is back", len(heard()), reopen)
		return true
	}
	elected := slices.SortedFunc(maps.Values(heard()), time.Time.Compare)
	first, spread := elected[0].Sub(behind.life.disk.openedAt()), elected[len(elected)-1].Sub(elected[0])
	c.note("the first group had a leader %s after the drive was opened, and the last %s later", first, spread)
	if spread > again {
		c.t.Errorf("the last group had a leader %s after the first; want %s at most", spread, again)
	}
	if crashed && first < abstain {
		c.t.Errorf("%s voted %s after it opened a drive that had crashed; want %s at least", behind.name, first, abstain)
	}
	return true
}
