//go:build integration

package sim

import (
	"bytes"
	"context"

	"holdfast/internal/testsupport/aging"
	"holdfast/object"
)

// formAgedCluster is like formCluster, but also ages the drives, and then restarts the nodes to
// empty their caches. The objects that it writes are recorded in the ledger.
func (c *cluster) formAgedCluster() {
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
	for _, n := range c.nodes {
		n.start()
	}
	if !c.await(recoveryTimeout, c.isHealthy) {
		c.t.Fatalf("the aged cluster is not healthy after a restart: %s", c.describeProblems())
	}
	c.logEvent("aged by %d writes", c.ledger.number)
}
