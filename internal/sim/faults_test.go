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
func (c *cluster) schedule(after time.Duration, do func()) {
	c.scheduled = append(c.scheduled, event{time.Now().Add(after), do})
	slices.SortStableFunc(c.scheduled, func(a, b event) int { return a.at.Compare(b.at) })
}

// fault is a type of fault. Its inject function reports whether the fault could be started.
type fault struct {
	name   string
	inject func(c *cluster, n *node) bool
}

func allFaults() []fault {
	return []fault{
		{"crash", crash},
		{"crash of all", crashAll},
		{"restart", restart},
		{"partition", partition},
		{"broken link", breakLink},
		{"slow network", slowNetwork},
		{"lossy gossip", lossyGossip},
		{"damaged tables", func(c *cluster, n *node) bool { return c.corruptRandomDrive(n, randomTableByte) }},
		{"damaged raft log", func(c *cluster, n *node) bool { return c.corruptRandomDrive(n, randomRaftLogByte) }},
		{"drive replaced", replaceDrive},
		{"drive unplugged", unplugDrive},
		{"I/O errors", ioErrors},
		{"I/O errors on all", ioErrorsOnAll},
		{"full disk", fullDisk},
		{"enospc", noSpaceOnce},
		{"hanging disk", hangingDisk},
		{"clock", jumpClock},
		{"node exchanged", replaceNode},
	}
}

// runRandomFaults injects random faults for faultPhaseDuration, and returns when all have ended.
func (c *cluster) runRandomFaults() {
	end, all := time.Now().Add(faultPhaseDuration), allFaults()
	if i := slices.IndexFunc(all, func(f fault) bool { return f.name == *oftenFault }); i >= 0 {
		all = append(all, slices.Repeat(all[i:i+1], len(all)/2)...)
	} else if *oftenFault != "" {
		c.t.Errorf("-often %q: unknown fault; see allFaults", *oftenFault)
		return
	}
	next := time.Now().Add(c.randomDuration(maxFaultInterval))
	for next.Before(end) || len(c.scheduled) > 0 {
		if len(c.scheduled) > 0 && (!next.Before(end) || c.scheduled[0].at.Before(next)) {
			e := c.scheduled[0]
			c.scheduled = c.scheduled[1:]
			time.Sleep(time.Until(e.at))
			e.do()
			continue
		}
		time.Sleep(time.Until(next))
		for range 5 { // if a fault cannot start, try another
			if all[c.rand.IntN(len(all))].inject(c, c.nodes[c.rand.IntN(len(c.nodes))]) {
				break
			}
		}
		next = time.Now().Add(c.randomDuration(maxFaultInterval))
	}
}

func (c *cluster) randomDuration(d time.Duration) time.Duration {
	return time.Duration(c.rand.Int64N(int64(d)))
}

// downTime returns a random outage duration. It is usually short, but can exceed --repair-after.
func (c *cluster) downTime() time.Duration {
	if c.rand.IntN(4) == 0 {
		return c.randomDuration(2 * c.repairAfter)
	}
	return c.randomDuration(15 * time.Second)
}

func crash(c *cluster, n *node) bool {
	if !n.isRunning() {
		return false
	}
	down := c.downTime()
	c.logEvent("%s crashes, for %s", n.name, down)
	n.crash()
	c.schedule(down, n.startIfDown)
	return true
}

func (n *node) startIfDown() {
	if n.isRunning() { // already restarted by an overlapping fault
		return
	}
	n.c.logEvent("%s starts", n.name)
	n.start()
}

func crashAll(c *cluster, _ *node) bool {
	c.logEvent("all nodes crash")
	for _, n := range c.nodes {
		if n.isRunning() {
			n.crash()
			c.schedule(c.randomDuration(20*time.Second), n.startIfDown)
		}
	}
	return true
}

func restart(c *cluster, n *node) bool {
	if !n.isRunning() {
		return false
	}
	down := c.downTime()
	c.logEvent("%s stops", n.name)
	n.stop()
	c.logEvent("%s has stopped, for %s", n.name, down)
	c.schedule(down, n.startIfDown)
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
	c.logEvent("%s is cut off for %s, from others: %v, to others: %v", n.name, lasts, in, out)
	cut := func(yes bool) {
		for _, o := range c.nodes {
			if o != n {
				c.net.SetLinkCut(o.ip, n.ip, yes && in)
				c.net.SetLinkCut(n.ip, o.ip, yes && out)
			}
		}
	}
	cut(true)
	c.schedule(lasts, func() {
		c.logEvent("%s is reachable again", n.name)
		cut(false)
	})
	return true
}

func slowNetwork(c *cluster, n *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	by, lasts := c.randomDuration(500*time.Millisecond), c.randomDuration(30*time.Second)
	c.logEvent("traffic to %s is delayed by %s for %s", n.name, by, lasts)
	delay := func(by time.Duration) {
		for _, o := range c.nodes {
			if o != n {
				c.net.SetDelay(o.ip, n.ip, by)
			}
		}
	}
	delay(by)
	c.schedule(lasts, func() { delay(0) })
	return true
}

func lossyGossip(c *cluster, _ *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	part, lasts := c.rand.Float64()/3, c.randomDuration(30*time.Second)
	c.logEvent("%.0f%% of packets are lost, and as many duplicated, for %s", 100*part, lasts)
	c.net.SetPacketLoss(part)
	c.schedule(lasts, func() { c.net.SetPacketLoss(0) })
	return true
}

// maxSkew is the maximum clock offset.
const maxSkew = 2 * time.Minute

// jumpClock permanently offsets a node's clock. A backward jump also restarts the node. synctest
// times have no monotonic reading, so a running process would measure negative durations, which
// cannot happen in reality.
func jumpClock(c *cluster, n *node) bool {
	skew := c.randomDuration(2*maxSkew) - maxSkew
	c.logEvent("the clock of %s is off by %s", n.name, skew)
	if skew < time.Duration(n.skew.Load()) && n.isRunning() {
		n.stop()
		defer n.start()
	}
	n.skew.Store(int64(skew))
	return true
}

// corruption is injected damage that the cluster may not have detected or repaired yet. Only one
// exists at a time, because two could exceed the cluster's redundancy.
type corruption struct {
	description string
	isPresent   func() bool
}

// hasUnrepairedDamage reports whether it is unsafe to inject more damage. If the last corruption is
// still present, it starts a scrub to find it.
func (c *cluster) hasUnrepairedDamage() bool {
	c.checkNoKeptReplicas() // before a fault can destroy them
	if c.corruption != nil && c.corruption.isPresent() {
		if s := c.anyServer(); s != nil {
			_, _ = s.Operator.StartScrub(c.t.Context(), false) // retried on the next call
		}
		return true
	}
	if !c.isHealthy() {
		return true
	}
	c.corruption = nil
	return false
}

// corruptRandomDrive flips a bit on a random drive of a running node, if it is safe to do so.
func (c *cluster) corruptRandomDrive(n *node, choose func(*rand.Rand, string) (string, int64, error)) bool {
	return n.readyServer() != nil && !c.hasUnrepairedDamage() && c.corruptDrive(n, c.rand.IntN(len(n.data)), choose)
}

// corruptDrive flips a bit in the file and at the offset that choose returns.
func (c *cluster) corruptDrive(n *node, drive int, choose func(*rand.Rand, string) (string, int64, error)) bool {
	d := n.drives()[drive]
	path, off, err := choose(c.rand, d)
	if err != nil || n == c.leaving { // no such file yet, or the drive may be retired
		return false
	}
	if err := flipBit(path, off, c.rand.IntN(8)); err != nil {
		return false
	}
	c.everCorrupted = true
	c.auditor.exemptCorrupted(n, d)
	damaged, before := bytesAround(path, off), c.corruption
	name, err := filepath.Rel(n.home, path)
	if err != nil {
		c.t.Error(err)
	}
	c.logEvent("byte %d of %s on %s is damaged", off, name, n.name)
	c.corruption = &corruption{"damage of " + path, func() bool { // the file and n.home may have changed by the time this runs
		return bytesAround(filepath.Join(n.home, name), off) == damaged || before != nil && before.isPresent()
	}}
	return true
}

// replaceDrive crashes a node and replaces one of its drives with an empty directory.
func replaceDrive(c *cluster, n *node) bool {
	if !n.isRunning() || c.hasUnrepairedDamage() {
		return false
	}
	d := n.drives()[c.rand.IntN(len(n.data))]
	c.logEvent("%s crashes, and starts with an empty %s", n.name, filepath.Base(d))
	n.crash()
	d = filepath.Join(n.home, filepath.Base(d))
	if err := os.RemoveAll(d); err != nil {
		c.t.Error(err)
	}
	c.corruption = &corruption{"a lost drive", func() bool { return false }} // the cluster status already reflects the loss
	c.schedule(c.randomDuration(10*time.Second), n.startIfDown)
	return true
}

// unplugDrive moves a drive's directory away while its node is running. The directory is restored
// before the node restarts.
func unplugDrive(c *cluster, n *node) bool {
	if n.readyServer() == nil || c.hasUnrepairedDamage() {
		return false
	}
	name := filepath.Base(n.drives()[c.rand.IntN(len(n.data))])
	d := filepath.Join(n.home, name)
	if _, err := os.Stat(d + unpluggedSuffix); err == nil { // already unplugged
		return false
	}
	lasts := c.downTime()
	c.logEvent("%s of %s is unplugged; it is back after %s, and the node restarts", name, n.name, lasts)
	if err := os.Rename(d, d+unpluggedSuffix); err != nil {
		c.t.Error(err)
	}
	c.schedule(lasts, func() {
		up := n.isRunning()
		c.logEvent("%s of %s is back", name, n.name)
		n.stop()
		if err := plugInDrive(filepath.Join(n.home, name)); err != nil {
			c.t.Error(err)
		}
		if up {
			n.start()
		}
	})
	return true
}

// unpluggedSuffix is appended to the directory name of an unplugged drive.
const unpluggedSuffix = ".away"

// plugInDrive restores a drive's directory if it is unplugged.
func plugInDrive(drive string) error {
	if _, err := os.Stat(drive + unpluggedSuffix); err != nil {
		return nil
	}
	// the node may have recreated the directory
	return errors.Join(os.RemoveAll(drive), os.Rename(drive+unpluggedSuffix, drive))
}

// injectDriveFault applies a fault to a random drive of a running node for a random time.
func (c *cluster) injectDriveFault(n *node, description string, s *driveFault) bool {
	duration := c.downTime()
	return c.setDriveFault(n, n.drives()[c.rand.IntN(len(n.data))], description, s, duration)
}

// setDriveFault applies a fault to drive d of a running node. After duration, it clears the fault,
// unless the process has exited. The drive must then return to service without a restart.
func (c *cluster) setDriveFault(n *node, d, description string, s *driveFault, duration time.Duration) bool {
	n.mu.Lock()
	l := n.proc
	n.mu.Unlock()
	if l == nil || n.readyServer() == nil {
		return false
	}
	c.logEvent("%s of %s %s for %s", filepath.Base(d), n.name, description, duration)
	l.disk.setFault(d, s)
	c.schedule(duration, func() {
		n.mu.Lock()
		same := n.proc == l
		n.mu.Unlock()
		if same {
			c.logEvent("%s of %s works again", filepath.Base(d), n.name)
			l.disk.setFault(d, nil)
		}
	})
	return true
}

func ioErrors(c *cluster, n *node) bool {
	return c.injectDriveFault(n, "returns I/O errors", &driveFault{err: syscall.EIO})
}

func ioErrorsOnAll(c *cluster, _ *node) (started bool) {
	duration := c.downTime()
	for _, n := range c.nodes {
		for _, d := range n.drives() {
			started = c.setDriveFault(n, d, "returns I/O errors", &driveFault{err: syscall.EIO}, duration) || started
		}
	}
	return started
}

func fullDisk(c *cluster, n *node) bool {
	return c.injectDriveFault(n, "is full", &driveFault{full: true})
}

func hangingDisk(c *cluster, n *node) bool {
	return c.injectDriveFault(n, "hangs", &driveFault{hung: make(chan struct{})})
}
