package drive

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/testsupport/vfstest"
	"holdfast/node"
)

// Open detects the loss only once, and the node may restart before the scrub has finished.
func TestShardLossPersistsUntilCleared(t *testing.T) {
	t.Parallel()
	d := open(t, testConfig(vfstest.MemoryDir(t)))
	var all []node.Spec
	for i := range 10 {
		all = append(all, testSpec(i, 4096, 3000))
		put(t, d, all[i], content(all[i], 1))
	}
	path, from, _ := shardLocation(t, d, all[4])
	d = crashAndCorrupt(t, d, func(dir string) {
		f, err := os.OpenFile(filepath.Join(dir, shardsName, filepath.Base(path)), os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		flipByte(t, f, from+200)
	})
	for range 2 {
		closeDrive(t, d)
		if d = open(t, d.cfg); !d.HasLostShards() {
			t.Fatal("the shard loss was not reported after a restart")
		}
	}
	d.ClearLostShards()
	if d.HasLostShards() {
		t.Error("lost shards are still reported after ClearLostShards")
	}
	closeDrive(t, d)
	d = open(t, d.cfg)
	defer closeDrive(t, d)
	if d.HasLostShards() {
		t.Error("lost shards are reported again after a restart")
	}
}

// A disk that acknowledges syncs without performing them loses the newest records.
func TestLostShardLogTailIsDetected(t *testing.T) {
	t.Parallel()
	for _, gone := range []int{1, 3} {
		d := open(t, testConfig(vfstest.MemoryDir(t)))
		var all []node.Spec
		for i := range 6 {
			all = append(all, testSpec(i, 4096, 3000))
			put(t, d, all[i], content(all[i], 1))
		}
		kept := all[:len(all)-gone]
		path, from, _ := shardLocation(t, d, all[len(kept)])
		closeDrive(t, d)
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt(make([]byte, fileSize(t, path)-from), from); err != nil {
			t.Fatal(err)
		}
		f.Close()
		d = open(t, d.cfg)
		if !d.HasLostShards() {
			t.Errorf("the loss of the last %d log records was not reported", gone)
		}
		again := testSpec(100, 4096, 3000)
		put(t, d, again, content(again, 1))
		if err := d.Delete(context.Background(), []node.Shard{all[0].Shard}); err != nil {
			t.Fatal(err)
		}
		d = crash(t, d, skipMemtables)
		wantNoShard(t, d, all[0])
		wantShards(t, d, append(kept[1:], again))
		closeDrive(t, d)
	}
}
