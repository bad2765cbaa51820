package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sync/errgroup"

	"holdfast/internal/secret"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/node/drive"
	"holdfast/scripts/bench/solo"
	"holdfast/server"
)

const (
	// tinySegmentBytes is the segment size of the first node if it has one drive. Each shard of a
	// narrow scheme fills such a segment. Other drives use segmentBytes, to save space and open files.
	tinySegmentBytes, segmentBytes = 4 << 10, 512 << 10
	// memTableBytes is the smallest memtable size that a drive accepts.
	memTableBytes = 2 << 20
	// clusterTimeout is the maximum time to wait for a cluster to reach a state.
	clusterTimeout = 10 * time.Minute
)

// cluster runs all nodes of a cluster in this process. Each node has data drives that are treated
// as hard disks, and one metadata drive.
type cluster struct {
	nodes []*clusterNode
	// fileCalls counts the file system calls of all drives, except for those of Badger.
	fileCalls atomic.Int64
}

type clusterNode struct {
	server.Ready
	cfg  server.Config
	stop func() error // nil while the node is stopped
}

// newCluster configures a cluster in dir. Its nodes use two ports each, starting at firstPort.
func newCluster(dir string, s shape, firstPort int) (*cluster, error) {
	root, err := secret.NewRoot(solo.User, solo.Password)
	if err != nil {
		return nil, err
	}
	shared, _, err := secret.LoadOrCreate(filepath.Join(dir, "cluster.secret"), rand.Reader)
	if err != nil {
		return nil, err
	}
	c := &cluster{}
	// Syncs are counted but skipped, so that the speed of the disk does not limit the run.
	files := vfs.NewFaulty(vfs.OS{}, func(call vfs.Call) vfs.Fault {
		if call.Op != vfs.OpSpace { // the number of these calls depends on the time
			c.fileCalls.Add(1)
		}
		return vfs.Fault{FakeSuccess: call.Op == vfs.OpSync || call.Op == vfs.OpSyncDir}
	})
	address := func(n int) string { return fmt.Sprint("127.0.0.1:", firstPort+n) }
	var peers []string
	for n := range s.nodes {
		peers = append(peers, address(n))
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	for n := range s.nodes {
		name := fmt.Sprint("node", n+1)
		cfg := server.Config{
			Address: "127.0.0.1:0", CertsDir: filepath.Join(dir, name, "certs"), Secret: shared, Root: root, Region: "us-east-1",
			Metadata: []string{filepath.Join(dir, name, "metadata")}, Rotational: map[string]bool{server.AllDataDrives: true},
			Network: server.Network{Name: name, Expect: s.nodes, Join: peers, Peer: peers[n], Gossip: address(s.nodes + n), Advertise: "127.0.0.1"},
			Drive:   drive.Config{FS: files, SegmentBytes: segmentBytes, RaftSegmentBytes: 1 << 20, MemTableBytes: memTableBytes},
			OneDisk: true, ScrubInterval: -1, LifecycleInterval: -1, NoMetadataBackup: true,
			ReclaimAfter: time.Second, DrainTimeout: time.Minute, Logger: logger.With("node", name),
		}
		for d := range s.drives {
			cfg.Data = append(cfg.Data, filepath.Join(dir, name, fmt.Sprint("drive", d+1)))
		}
		c.nodes = append(c.nodes, &clusterNode{cfg: cfg})
	}
	if s.drives == 1 {
		c.nodes[0].cfg.Drive.SegmentBytes = tinySegmentBytes
	}
	return c, nil
}

// start starts the node and waits until it is ready. ctx limits only the wait.
func (n *clusterNode) start(ctx context.Context) error {
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ready, exited := make(chan server.Ready, 1), make(chan error, 1)
	go func() { exited <- server.Run(running, n.cfg, func(r server.Ready) error { ready <- r; return nil }) }()
	stop := func() error { cancel(); return <-exited }
	select {
	case n.Ready = <-ready:
		n.stop = stop
		return nil
	case err := <-exited:
		cancel()
		return errors.Join(fmt.Errorf("%s exited during its start", n.cfg.Network.Name), err)
	case <-ctx.Done():
		return errors.Join(ctx.Err(), stop())
	case <-time.After(clusterTimeout):
		return errors.Join(fmt.Errorf("%s is not ready after %s", n.cfg.Network.Name, clusterTimeout), stop())
	}
}

func (n *clusterNode) shutDown() error {
	stop := n.stop
	if stop == nil {
		return nil
	}
	n.Ready, n.stop = server.Ready{}, nil
	return stop()
}

// start starts all stopped nodes, and waits for full redundancy.
func (c *cluster) start(ctx context.Context) error {
	all, starting := errgroup.WithContext(ctx)
	for _, n := range c.nodes {
		if n.stop == nil {
			all.Go(func() error { return n.start(starting) })
		}
	}
	if err := all.Wait(); err != nil {
		return err
	}
	return waitUntil(ctx, "full redundancy", time.Second, func() bool {
		s := c.front().Operator.Status(ctx)
		return s.Redundancy.Full && s.Metadata != nil && s.Metadata.GroupsMoving == 0
	})
}

func (c *cluster) shutDown() error {
	var all errgroup.Group
	for _, n := range c.nodes {
		all.Go(n.shutDown)
	}
	return all.Wait()
}

// front returns the node that receives the requests.
func (c *cluster) front() *clusterNode { return c.nodes[len(c.nodes)-1] }

// shards returns the number of shards on all drives.
func (c *cluster) shards() (total int64) {
	for _, n := range c.nodes {
		for _, d := range n.LocalDrives.All() {
			total += d.Status().Shards
		}
	}
	return total
}

func waitUntil(ctx context.Context, state string, interval time.Duration, reached func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	for !reached() {
		if err := wait.Sleep(ctx, interval); err != nil {
			return fmt.Errorf("wait for %s: %w", state, err)
		}
	}
	return nil
}

// storedSizes describes the files of stopped drives.
type storedSizes struct {
	shards, maxSegments int
	tableBytes          int64
	indexBytes          int64 // the part of tableBytes that must stay in memory: block indexes and Bloom filters
	// replicaBytes and shardIndexBytes are the parts of tableBytes that hold the current records of
	// metadata replicas and of the shard index. The rest awaits compaction.
	replicaBytes, shardIndexBytes float64
}

// add adds the sizes of the stopped drive at path.
func (s *storedSizes) add(ctx context.Context, path string) error {
	segments, err := os.ReadDir(filepath.Join(path, "shards"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d, err := drive.Open(ctx, drive.Config{Path: path, SegmentBytes: segmentBytes, MemTableBytes: memTableBytes})
	if err != nil {
		return err
	}
	s.shards, s.maxSegments = s.shards+int(d.Status().Shards), max(s.maxSegments, len(segments))
	var tableBytes int64
	db := d.KV().Badger()
	for _, t := range db.Tables() {
		tableBytes, s.indexBytes = tableBytes+int64(t.OnDiskSize), s.indexBytes+int64(t.IndexSz)
	}
	s.tableBytes += tableBytes
	// A table mixes all kinds of records, so divide its size in proportion to theirs.
	all := recordBytes(db, badger.IteratorOptions{AllVersions: true})
	share := func(prefix string) float64 {
		return float64(tableBytes) * float64(recordBytes(db, badger.IteratorOptions{Prefix: []byte(prefix)})) / float64(max(1, all))
	}
	s.replicaBytes, s.shardIndexBytes = s.replicaBytes+share("g"), s.shardIndexBytes+share("s") // see drive.Drive.KV
	return d.Close()
}

// recordBytes returns the total size of the keys and values that options selects.
func recordBytes(db *badger.DB, options badger.IteratorOptions) (total int64) {
	txn := db.NewTransaction(false)
	defer txn.Discard()
	it := txn.NewIterator(options)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		total += it.Item().EstimatedSize()
	}
	return total
}
