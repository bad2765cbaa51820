//go:build integration

package sim

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// event is a scheduled step of a fault, usually its end.
type event struct {
	at time.Time
	do func()
}

// schedule arranges for the fault goroutine to call do after the given delay.
func (c *cluster) later(after time.Duration, do func()) {
	c.ending = append(c.ending, event{time.Now().Add(after), do})
	slices.SortStableFunc(c.ending, func(a, b event) int { return a.at.Compare(b.at) })
}

// fault is a type of fault. Its inject function reports whether the fault could be started.
type fault struct {
	name   string
	strike func(c *cluster, n *node) bool
}

func faults() []fault {
	return []fault{
		{"crash", crash},
		{"crash of all", crashAll},
		{"restart", restart},
		{"partition", partition},
		{"slow network", slow},
		{"lossy gossip", lossy},
		{"damaged tables", func(c *cluster, n *node) bool { return c.damage(n, tableByte) }},
		{"damaged raft log", func(c *cluster, n *node) bool { return c.damage(n, raftByte) }},
		{"drive replaced", replaceDrive},
		{"drive unplugged", unplug},
		{"I/O errors", ioErrors},
		{"full disk", fullDisk},
		{"enospc", noSpaceOnce},
		{"hanging disk", hangingDisk},
		{"clock", jumpClock},
		{"node exchanged", exchangeNode},
	}
}

// runRandomFaults injects random faults for faultPhaseDuration, and returns when all have ended.
func (c *cluster) faults() {
	end, all := time.Now().Add(faultTime), faults()
	if i := slices.IndexFunc(all, func(f fault) bool { return f.name == *oftenFault }); i >= 0 {
		all = append(all, slices.Repeat(all[i:i+1], len(all)/2)...)
	} else if *oftenFault != "" {
		c.t.Errorf("-often %q: unknown fault; see allFaults", *oftenFault)
		return
	}
	next := time.Now().Add(c.upTo(faultPause))
	for next.Before(end) || len(c.ending) > 0 {
		if len(c.ending) > 0 && (!next.Before(end) || c.ending[0].at.Before(next)) {
			e := c.ending[0]
			c.ending = c.ending[1:]
			time.Sleep(time.Until(e.at))
			e.do()
			continue
		}
		time.Sleep(time.Until(next))
		for range 5 { // if a fault cannot start, try another
			if all[c.rand.IntN(len(all))].strike(c, c.nodes[c.rand.IntN(len(c.nodes))]) {
				break
			}
		}
		next = time.Now().Add(c.upTo(faultPause))
	}
}

func (c *cluster) upTo(d time.Duration) time.Duration { return time.Duration(c.rand.Int64N(int64(d))) }

// downTime returns a random outage duration. It is usually short, but can exceed --repair-after.
func (c *cluster) downTime() time.Duration {
	if c.rand.IntN(4) == 0 {
		return c.upTo(2 * c.repair)
	}
	return c.upTo(15 * time.Second)
}

func crash(c *cluster, n *node) bool {
	if !n.up() {
		return false
	}
	down := c.downTime()
	c.note("%s crashes, for %s", n.name, down)
	n.crash()
	c.later(down, n.comeBack)
	return true
}

func (n *node) comeBack() {
	if n.up() { // already restarted by an overlapping fault
		return
	}
	n.c.note("%s starts", n.name)
	n.start()
}

func crashAll(c *cluster, _ *node) bool {
	c.note("all nodes crash")
	for _, n := range c.nodes {
		if n.up() {
			n.crash()
			c.later(c.upTo(20*time.Second), n.comeBack)
		}
	}
	return true
}

func restart(c *cluster, n *node) bool {
	if !n.up() {
		return false
	}
	down := c.downTime()
	c.note("%s stops", n.name)
	n.stop()
	c.note("%s has stopped, for %s", n.name, down)
	c.later(down, n.comeBack)
	return true
}

// partition cuts a node off from all others, in one or both directions.
func partition(c *cluster, n *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	in, out := true, true
	switch c.rand.IntN(4) {
	case 0:
		in = false
	case 1:
		out = false
	}
	lasts := c.downTime()
	c.note("%s is cut off for %s, from others: %v, to others: %v", n.name, lasts, in, out)
	cut := func(yes bool) {
		for _, o := range c.nodes {
			if o != n {
				c.net.Cut(o.ip, n.ip, yes && in)
				c.net.Cut(n.ip, o.ip, yes && out)
			}
		}
	}
	cut(true)
	c.later(lasts, func() {
		c.note("%s is reachable again", n.name)
		cut(false)
	})
	return true
}

func slow(c *cluster, n *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	by, lasts := c.upTo(500*time.Millisecond), c.upTo(30*time.Second)
	c.note("traffic to %s is delayed by %s for %s", n.name, by, lasts)
	delay := func(by time.Duration) {
		for _, o := range c.nodes {
			if o != n {
				c.net.Delay(o.ip, n.ip, by)
			}
		}
	}
	delay(by)
	c.later(lasts, func() { delay(0) })
	return true
}

func lossy(c *cluster, _ *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	part, lasts := c.rand.Float64()/3, c.upTo(30*time.Second)
	c.note("%.0f%% of packets are lost, and as many duplicated, for %s", 100*part, lasts)
	c.net.Lose(part)
	c.later(lasts, func() { c.net.Lose(0) })
	return true
}

// maxSkew is the maximum clock offset.
const maxSkew = 2 * time.Minute

// jumpClock permanently offsets a node's clock. A backward jump also restarts the node. synctest
// times have no monotonic reading, so a running process would measure negative durations, which
// cannot happen in reality.
func jumpClock(c *cluster, n *node) bool {
	skew := c.upTo(2*maxSkew) - maxSkew
	c.note("the clock of %s is off by %s", n.name, skew)
	if skew < time.Duration(n.skew.Load()) && n.up() {
		n.stop()
		defer n.start()
	}
	n.skew.Store(int64(skew))
	return true
}

// corruption is injected damage that the cluster may not have detected or repaired yet. Only one
// exists at a time, because two could exceed the cluster's redundancy.
type wound struct {
	what string
	open func() bool
}

// hasUnrepairedDamage reports whether it is unsafe to inject more damage. If the last corruption is
// still present, it starts a scrub to find it.
func (c *cluster) wounded() bool {
	if c.wound != nil && c.wound.open() {
		if s := c.anyServer(); s != nil {
			_, _ = s.Operator.StartScrub(c.t.Context(), false) // retried on the next call
		}
		return true
	}
	if !c.whole() {
		return true
	}
	c.wound = nil
	return false
}

// corruptRandomDrive flips a bit on a random drive of a running node, if it is safe to do so.
func (c *cluster) damage(n *node, choose func(*rand.Rand, string) (string, int64, error)) bool {
	return n.serving() != nil && !c.wounded() && c.corrupt(n, c.rand.IntN(len(n.data)), choose)
}

// corruptDrive flips a bit in the file and at the offset that choose returns.
func (c *cluster) corrupt(n *node, drive int, choose func(*rand.Rand, string) (string, int64, error)) bool {
	d := n.drives()[drive]
	path, off, err := choose(c.rand, d)
	if err != nil || n == c.leaving { // no such file yet, or the drive may be retired
		return false
	}
	if err := flipBit(path, off, c.rand.IntN(8)); err != nil {
		return false
	}
	c.spoiled = true
	damaged, before := around(path, off), c.wound
	name, err := filepath.Rel(n.home, path)
	if err != nil {
		c.t.Error(err)
	}
	c.note("byte %d of %s on %s is damaged", off, name, n.name)
	c.wound = &wound{"damage of " + path, func() bool { // the file and n.home may have changed by the time this runs
		return around(filepath.Join(n.home, name), off) == damaged || before != nil && before.open()
	}}
	return true
}

// replaceDrive crashes a node and replaces one of its drives with an empty directory.
func replaceDrive(c *cluster, n *node) bool {
	if !n.up() || c.wounded() {
		return false
	}
	d := n.drives()[c.rand.IntN(len(n.data))]
	c.note("%s crashes, and starts with an empty %s", n.name, filepath.Base(d))
	n.crash()
	d = filepath.Join(n.home, filepath.Base(d))
	if err := os.RemoveAll(d); err != nil {
		c.t.Error(err)
	}
	c.wound = &wound{"a lost drive", func() bool { return false }} // the cluster status already reflects the loss
	c.later(c.upTo(10*time.Second), n.comeBack)
	return true
}

// unplugDrive moves a drive's directory away while its node is running. The directory is restored
// before the node restarts.
func unplug(c *cluster, n *node) bool {
	if n.serving() == nil || c.wounded() {
		return false
	}
	name := filepath.Base(n.drives()[c.rand.IntN(len(n.data))])
	d := filepath.Join(n.home, name)
	if _, err := os.Stat(d + unplugged); err == nil { // already unplugged
		return false
	}
	lasts := c.downTime()
	c.note("%s of %s is unplugged; it is back after %s, and the node restarts", name, n.name, lasts)
	if err := os.Rename(d, d+unplugged); err != nil {
		c.t.Error(err)
	}
	c.later(lasts, func() {
		up := n.up()
		c.note("%s of %s is back", name, n.name)
		n.stop()
		if err := plugIn(filepath.Join(n.home, name)); err != nil {
			c.t.Error(err)
		}
		if up {
			n.start()
		}
	})
	return true
}

// unpluggedSuffix is appended to the directory name of an unplugged drive.
const unplugged = ".away"

// plugInDrive restores a drive's directory if it is unplugged.
func plugIn(drive string) error {
	if _, err := os.Stat(drive + unplugged); err != nil {
		return nil
	}
	// the node may have recreated the directory
	return errors.Join(os.RemoveAll(drive), os.Rename(drive+unplugged, drive))
}

// injectDriveFault applies a fault to a random drive of a running node. After duration, it clears
// the fault and calls onCleared, unless the process has exited.
func (c *cluster) trouble(n *node, what string, s *state, lasts time.Duration, then func()) bool {
	n.mu.Lock()
	l := n.life
	n.mu.Unlock()
	if l == nil || n.serving() == nil {
		return false
	}
	d := n.drives()[c.rand.IntN(len(n.data))]
	c.note("%s of %s %s for %s", filepath.Base(d), n.name, what, lasts)
	l.disk.set(d, s)
	c.later(lasts, func() {
		n.mu.Lock()
		same := n.life == l
		n.mu.Unlock()
		if same {
			c.note("%s of %s works again", filepath.Base(d), n.name)
			l.disk.set(d, nil)
			then()
		}
	})
	return true
}

// ioErrors makes a drive return I/O errors for a while, and then restarts the node as an operator
// would.
func ioErrors(c *cluster, n *node) bool {
	return c.trouble(n, "returns I/O errors", &state{err: syscall.EIO}, c.downTime(), func() {
		n.stop()
		n.start()
	})
}

func fullDisk(c *cluster, n *node) bool {
	return c.trouble(n, "is full", &state{full: true}, c.downTime(), func() {})
}

func hangingDisk(c *cluster, n *node) bool {
	return c.trouble(n, "hangs", &state{hung: make(chan struct{})}, c.downTime(), func() {})
}
