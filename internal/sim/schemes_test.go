//go:build integration

package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/internal/wait"
	"holdfast/object"
	"holdfast/rescue"
)

const (
	// maxSchemeInterval is the longest time between two changes of the scheme.
	maxSchemeInterval = 30 * time.Second
	// slowReencodeRate makes re-encoding last long enough to overlap with faults and other changes.
	slowReencodeRate = 64 << 10
)

// startSchemeChanges changes the scheme at random times, independently of the faults. The returned
// function stops the changes.
//
// Every scheme has at least two parity shards, which the faults rely on. The number of parity
// shards is constant if faults are injected one at a time: it determines the number of replicas,
// and changing that would disturb the measured failover times.
func (c *cluster) startSchemeChanges() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var changer sync.WaitGroup
	r := rand.New(rand.NewPCG(c.seed, 35))
	changer.Go(func() {
		for wait.Sleep(ctx, time.Duration(r.Int64N(int64(maxSchemeInterval)))) == nil {
			c.mu.Lock()
			s := c.anyServer()
			c.mu.Unlock()
			if s == nil {
				continue
			}
			next := erasure.Scheme{M: 2}
			if !c.sequential && c.dataDrives > 3 {
				next.M += r.IntN(2)
			}
			next.K = 1 + r.IntN(c.dataDrives-next.M)
			c.changeScheme(ctx, s.Operator, next, r.IntN(2) == 0)
		}
	})
	return func() {
		cancel()
		changer.Wait()
	}
}

// changeScheme requests a change, which a fault may prevent.
func (c *cluster) changeScheme(ctx context.Context, o *operations.Operator, s erasure.Scheme, fullWidth bool) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := o.SetRebalanceRate(ctx, slowReencodeRate)
	if err == nil {
		_, err = o.SetFullWidth(ctx, fullWidth)
	}
	if err == nil {
		_, err = o.SetScheme(ctx, s.String(), true)
	}
	c.logEvent("scheme set %s, full width %v: %v", s, fullWidth, err)
}

// awaitScheme waits until all data and all groups conform to the cluster's scheme. Data can also
// lack the scheme because it was written during an outage.
func (c *cluster) awaitScheme() {
	if c.t.Failed() {
		return
	}
	var last *operations.SchemeStatus
	if !c.await(recoveryTimeout, func() bool {
		if s := c.status(); s != nil {
			last = s.Schemes
		}
		return last != nil && last.Done
	}) {
		c.t.Errorf("the data does not have the cluster's scheme after %s: %+v; %s", recoveryTimeout, last, c.describeProblems())
	}
}

// storeObjects forms the cluster and writes n objects whose shards are in blob files.
func (c *cluster) storeObjects(n int) {
	c.formCluster()
	for i := range n {
		if err := c.putObject(fmt.Sprint("key", i), 200_000+i); err != nil {
			c.t.Fatal(err)
		}
	}
}

// putObject writes an object through the first node, and adds it to the ledger.
func (c *cluster) putObject(key string, size int) error {
	next := c.ledger.next(size)
	_, err := c.engine(0).Put(c.t.Context(), object.PutRequest{Bucket: bucket, Key: key, Body: bytes.NewReader(next.bytes()), Size: int64(size)})
	if err == nil {
		c.ledger.set(key, next)
	}
	return err
}

// setScheme changes the scheme as soon as the cluster allows it.
func (c *cluster) setScheme(s string) {
	var err error
	if !c.await(startTimeout, func() bool {
		_, err = c.anyServer().Operator.SetScheme(c.t.Context(), s, true)
		return err == nil
	}) {
		c.t.Fatal(err)
	}
}

// A disk acknowledges the new shards, but stores garbage. The old shards must stay current until a
// later attempt succeeds.
func TestSchemeChangeOnCorruptingDisk(t *testing.T) {
	runScenario(t, 3, 2, func(c *cluster) {
		const objects = 12
		c.storeObjects(objects)
		n := c.nodes[0]
		n.proc.disk.setFault(n.drives()[0], &driveFault{garblesBlobs: true})
		c.setScheme("3+3")
		time.Sleep(30 * time.Second)
		if s := c.status().Schemes; s.LeftCount != objects || s.Failed == 0 {
			c.t.Errorf("while the disk corrupts writes: %+v", s)
		}
		for key, allowed := range c.ledger.keys {
			if err := verifyObject(c.t.Context(), c.engine(0), key, allowed); err != nil {
				c.t.Error(err)
			}
		}
		n.proc.disk.setFault(n.drives()[0], nil)
		c.awaitScheme()
		c.awaitRecovery()
		c.verify()
	})
}

// At 4+2, the four drives of two nodes are too few for a write quorum.
func TestThreeNodesWriteWhileOneIsDown(t *testing.T) {
	runScenario(t, 3, 2, func(c *cluster) {
		c.storeObjects(1)
		n := c.nodes[2]
		for _, outage := range []struct {
			name  string
			start func()
			limit time.Duration // for the first write to succeed
		}{{"stop", n.stop, electionLimit}, {"crash", n.crash, failoverLimit}} {
			outage.start()
			began := time.Now()
			for err := c.putObject(outage.name, 1<<20); err != nil; err = c.putObject(outage.name, 1<<20) {
				if !isUnavailable(err) || time.Since(began) > outage.limit {
					c.t.Fatalf("%s after a %s: %v", time.Since(began), outage.name, err)
				}
				time.Sleep(100 * time.Millisecond)
			}
			c.t.Logf("a write succeeded %s after a %s", time.Since(began), outage.name)
			c.await(failoverLimit, func() bool { return c.status().Schemes.Counted })
			if s := c.status().Schemes; s.LeftCount != 1 || len(s.Data) != 2 || s.Data[1].Scheme != "2+2" {
				c.t.Errorf("after a %s: %+v", outage.name, s)
			}
			n.start()
			c.awaitScheme()
			c.awaitRecovery()
		}
		c.verify()
	})
}

// All nodes lose power while both generations of some objects exist, and one node is lost.
func TestRescueDuringSchemeChange(t *testing.T) {
	runScenario(t, 3, 2, func(c *cluster) {
		const objects = 24
		c.storeObjects(objects)
		if _, err := c.anyServer().Operator.SetRebalanceRate(c.t.Context(), 4*slowReencodeRate); err != nil {
			c.t.Fatal(err)
		}
		c.setScheme("3+3")
		var left int64
		if !c.await(recoveryTimeout, func() bool { left = c.status().Schemes.LeftCount; return left <= objects/2 }) || left == 0 {
			c.t.Fatalf("%d of %d objects are left to re-encode", left, objects)
		}
		for _, n := range c.nodes {
			n.crash()
		}
		recovered := c.rescue(append(c.nodes[0].drives(), c.nodes[1].drives()...))
		for key, allowed := range c.ledger.keys {
			if !bytes.Equal(recovered[key], allowed[0].bytes()) {
				c.t.Errorf("%s: recovered %d bytes that differ from the object", key, len(recovered[key]))
			}
		}
	})
}

// rescue returns the contents of the objects that package rescue recovers from the drives.
func (c *cluster) rescue(drives []string) map[string][]byte {
	objects := map[string][]byte{}
	entries, _ := c.rescueVersions(drives)
	for _, e := range entries {
		if e.State != rescue.Recovered {
			c.t.Fatalf("%s is %s: %s", e.Key, e.State, e.Reason)
		}
		body, err := os.ReadFile(e.File)
		c.must(err)
		objects[e.Key] = body
	}
	return objects
}
