//go:build integration

package sim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"holdfast/internal/testsupport/aging"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/object"
)

// formAgedCluster is like formCluster, but also ages the drives, and then restarts the nodes to
// empty their caches. The objects that it writes are recorded in the ledger.
func (c *cluster) formAgedCluster() {
	c.formAndAge()
	c.startAged()
}

// formAndAge forms and ages the cluster, and stops it.
func (c *cluster) formAndAge() {
	c.aged = true
	c.formCluster()
	c.awaitMetadataPlacement()
	var data, metadata []string
	for _, n := range c.nodes {
		d, m := n.drivesByRole()
		data, metadata = append(data, d...), append(metadata, m...)
	}
	put := func(ctx context.Context, key string, body []byte) error {
		next := c.ledger.next(len(body))
		c.ledger.set(key, next)
		_, err := c.engine(0).Put(ctx, object.PutRequest{Bucket: bucket, Key: key, Body: bytes.NewReader(next.bytes()), Size: int64(next.size)})
		return err
	}
	if err := aging.Age(c.t.Context(), put, data, metadata); err != nil {
		c.t.Fatal(err)
	}
	c.shutdown()
}

func (c *cluster) startAged() {
	for _, n := range c.nodes {
		n.start()
	}
	if !c.await(recoveryTimeout, c.isHealthy) {
		c.t.Fatalf("the aged cluster is not healthy after a restart: %s", c.describeProblems())
	}
	c.logEvent("aged by %d writes", c.ledger.number)
}

// agedTemplate is a stopped cluster that several seeds copy, because aging costs more than a seed.
type agedTemplate struct {
	nodes, data, metadata int
	dir                   string

	once    sync.Once
	source  *cluster // nil if aging has failed
	stopped time.Time
}

// newAgedTemplate returns a template with the given number of nodes, and of drives per node. It is aged
// when it is first used.
func newAgedTemplate(t *testing.T, nodes, data, metadata int) *agedTemplate {
	return &agedTemplate{nodes: nodes, data: data, metadata: metadata, dir: vfstest.MemoryDir(t)}
}

func (a *agedTemplate) addNodes(c *cluster) {
	c.nodes, c.nodesCreated = nil, 0
	c.addNodes(a.nodes, a.data)
	for _, n := range c.nodes {
		n.data = n.data[:a.data]
		for i := range a.metadata {
			n.data = append(n.data, fmt.Sprint(metadataDrivePrefix, i+1))
		}
	}
	c.logEvent("replaced by %d nodes with %v", a.nodes, c.nodes[0].data)
}

// runSeed calls run with a healthy copy of the template.
func (a *agedTemplate) runSeed(t *testing.T, seed uint64, run func(*cluster)) {
	a.once.Do(func() {
		runSeed(t, seed, func(c *cluster) {
			c.dir = a.dir
			a.addNodes(c)
			c.formAndAge()
			a.source, a.stopped = c, time.Now()
		})
	})
	if a.source == nil {
		t.Fatal("another seed has failed to age the cluster")
	}
	runSeed(t, seed, func(c *cluster) {
		time.Sleep(time.Until(a.stopped)) // each seed's clock starts at the same time
		c.aged, c.secret = true, a.source.secret
		c.ledger.keys, c.ledger.number = maps.Clone(a.source.ledger.keys), a.source.ledger.number
		a.addNodes(c)
		for i, n := range c.nodes {
			c.must(copyTree(a.source.nodes[i].home, n.home))
		}
		c.startAged()
		run(c)
	})
}
