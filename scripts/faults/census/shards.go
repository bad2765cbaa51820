package census

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

const pageLen = 1000

type shardKey = node.Shard

// checkShards reads and verifies the shards of every data record.
func (c *census) checkShards(ctx context.Context) error {
	if err := c.loadTopology(); err != nil {
		return err
	}
	records := make(chan *metapb.DataRecord)
	var wg sync.WaitGroup
	for range max(2, runtime.NumCPU()) {
		wg.Go(func() {
			for r := range records {
				c.checkRecord(ctx, r)
			}
		})
	}
	err := c.forEachRecord(ctx, func(r *metapb.DataRecord) { records <- r })
	close(records)
	wg.Wait()
	return err
}

// loadTopology reads the erasure scheme and the list of drives from the cluster layout. It also
// computes the maximum number of shards that one node holds if the shards are spread evenly.
func (c *census) loadTopology() error {
	scheme := erasure.Scheme{K: int(c.layout.GetCluster().GetK()), M: int(c.layout.GetCluster().GetM())}
	if err := scheme.Validate(); err != nil {
		return fmt.Errorf("census: invalid erasure scheme: %w", err)
	}
	c.report.Scheme = scheme
	c.report.nodeOf, c.report.states = map[id.Drive]string{}, map[id.Drive]metapb.Drive_State{}
	active := map[string]bool{}
	for _, d := range c.layout.GetDrives() {
		drive, err := id.FromBytes[id.Drive](d.Id)
		if err != nil {
			return fmt.Errorf("census: invalid drive ID in layout: %w", err)
		}
		node := string(d.Node)
		c.report.nodeOf[drive], c.report.states[drive] = node, d.State
		if d.State == metapb.Drive_ACTIVE {
			c.report.ActiveDrives++
			active[node] = true
		}
	}
	c.report.ActiveNodes = len(active)
	if len(active) > 0 {
		c.report.perNode = (scheme.Shards() + len(active) - 1) / len(active)
	}
	return nil
}

// forEachRecord calls visit for each data record in every group, and counts the queued repairs.
// Data that is awaiting deletion may still have shards on disk, so forEachRecord marks those shards
// as referenced.
func (c *census) forEachRecord(ctx context.Context, visit func(*metapb.DataRecord)) error {
	for group := uint32(1); group <= c.meta.Groups(); group++ {
		err := c.scanPages(ctx, group, func(after []byte) *metapb.Query {
			return &metapb.Query{Op: &metapb.Query_ScanData{ScanData: &metapb.ScanData{After: after, Limit: pageLen}}}
		}, visit)
		if err != nil {
			return err
		}
		err = c.scanPages(ctx, group, func(after []byte) *metapb.Query {
			return &metapb.Query{Op: &metapb.Query_ScanGarbage{ScanGarbage: &metapb.ScanGarbage{After: after, Limit: pageLen}}}
		}, c.recordGarbage)
		if err != nil {
			return err
		}
		err = c.scanPages(ctx, group, func(after []byte) *metapb.Query {
			return &metapb.Query{Op: &metapb.Query_ScanRepair{ScanRepair: &metapb.ScanRepair{After: after, Limit: pageLen}}}
		}, func(*metapb.DataRecord) { c.report.Queued++ })
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *census) scanPages(ctx context.Context, group uint32, query func(after []byte) *metapb.Query, visit func(*metapb.DataRecord)) error {
	for after := []byte(nil); ; {
		a, err := c.meta.Query(ctx, group, query(after))
		if err != nil {
			return fmt.Errorf("census: reading the records of group %d: %w", group, err)
		}
		for _, r := range a.Data {
			visit(r)
			after = bytes.Clone(r.DataId)
		}
		if !a.Truncated {
			return nil
		}
	}
}

// recordGarbage adds r to the count of records that are awaiting deletion, and marks its shards as
// referenced.
func (c *census) recordGarbage(r *metapb.DataRecord) {
	c.report.Garbage++
	data, err := id.FromBytes[id.Data](r.DataId)
	if err != nil {
		c.report.addFinding("records", "garbage %x: %v", r.DataId, err)
		return
	}
	data = data.WithGeneration(uint16(r.Placement.GetLayout().GetGeneration()))
	for i, b := range r.Placement.GetDrives() {
		if d, err := id.FromBytes[id.Drive](b); err == nil {
			c.markReferenced(d, shardKey{Data: data, Index: uint8(i)})
		}
	}
}

func (c *census) markReferenced(d id.Drive, s shardKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.referenced[d] == nil {
		c.referenced[d] = map[shardKey]bool{}
	}
	c.referenced[d][s] = true
}

// checkRecord checks that all k+m shards of a data ID are intact, on distinct drives and evenly
// distributed across nodes.
func (c *census) checkRecord(ctx context.Context, r *metapb.DataRecord) {
	data, err := id.FromBytes[id.Data](r.DataId)
	layout, errLayout := erasure.FromProto(r.Placement.GetLayout())
	if err := errors.Join(err, errLayout); err != nil {
		c.report.addFinding("records", "%x: %v", r.DataId, err)
		return
	}
	intact, used, nodes := 0, map[id.Drive]bool{}, map[string]int{}
	shards := make([]*drive.Drive, layout.Shards())
	for i, b := range r.Placement.GetDrives() {
		if len(b) == 0 {
			c.report.addFinding("shards", "%s.%d has not been written", data, i)
			continue
		}
		d, err := id.FromBytes[id.Drive](b)
		if err != nil || used[d] {
			c.report.addFinding("records", "%s.%d: drive ID %x is duplicated or invalid", data, i, b)
			continue
		}
		used[d] = true
		nodes[c.report.nodeOf[d]]++
		s := layout.Shard(data, i)
		c.markReferenced(d, s)
		if n, err := c.verifyShard(ctx, layout, s, d); err != nil {
			c.report.addFinding("shards", "%s on drive %s: %v", s, d, err)
		} else {
			intact++
			c.report.addShards(1, n)
			shards[i] = c.drives[d]
		}
	}
	if intact < layout.K {
		c.report.addFinding("LOST", "%s has only %d of the %d required shards", data, intact, layout.K)
	}
	c.report.addRecord(layout.K+layout.M-intact, nodes, layout.M)
	if intact == layout.Shards() {
		if err := c.verifyParity(ctx, data, layout, shards); err != nil {
			c.report.addFinding("UNEQUAL", "%s, %d bytes: %v", data, layout.Length, err)
		}
	}
}

// verifyShard checks that a shard is intact and stored on an active drive, and returns its size.
func (c *census) verifyShard(ctx context.Context, layout erasure.Layout, s shardKey, d id.Drive) (size int64, err error) {
	open, here := c.drives[d]
	switch state, known := c.report.states[d]; {
	case !here:
		return 0, errors.New("the drive was not scanned")
	case !known:
		return 0, errors.New("the drive is not in the layout")
	case state != metapb.Drive_ACTIVE:
		return 0, fmt.Errorf("the drive is in state %s, want ACTIVE", state)
	}
	spec, err := open.Stat(ctx, s)
	if err != nil {
		return 0, err
	}
	if want := layout.Spec(s.Data, int(s.Index)); spec != want {
		return 0, fmt.Errorf("shard has spec %+v, but the record specifies %+v", spec, want)
	}
	return int64(spec.Length), open.Verify(ctx, s, nil)
}

// countOrphans scans every drive and counts the shards that are not referenced by any record.
func (c *census) countOrphans(ctx context.Context) error {
	for d, open := range c.drives {
		for after := (node.Shard{}); ; {
			page, err := open.List(ctx, after, pageLen)
			if err != nil {
				return fmt.Errorf("census: list drive %s: %w", d, err)
			}
			for _, s := range page {
				if !c.referenced[d][s.Shard] {
					c.report.Orphans++
					c.report.OrphanBytes += int64(s.Length)
				}
				after = s.Shard
			}
			if len(page) < pageLen {
				break
			}
		}
	}
	return nil
}
