package drive

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
)

// Badger leaves an empty value log if it cannot extend a new one, or cannot remove an old one.
func TestBrokenFilesWithoutDataAreNotDamage(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	closeDrive(t, open(t, cfg))
	check(t, os.WriteFile(filepath.Join(cfg.Path, badgerName, "000009.vlog"), nil, 0o600))
	check(t, os.WriteFile(filepath.Join(cfg.Path, badgerName, badger.KeyRegistryFileName), make([]byte, 28), 0o600))
	d := open(t, cfg)
	defer closeDrive(t, d)
	if d.fresh {
		t.Error("the database was replaced")
	}
}

// Badger exits the process if it cannot create this file.
func TestOpenReturnsErrorIfDiscardFileCannotBeCreated(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	closeDrive(t, open(t, cfg))
	path := filepath.Join(cfg.Path, badgerName, "DISCARD")
	check(t, os.Remove(path))
	check(t, os.Mkdir(path, 0o700))
	if d, err := Open(t.Context(), cfg); err == nil {
		closeDrive(t, d)
		t.Fatal("the drive was opened")
	}
	check(t, os.Remove(path))
	d := open(t, cfg)
	defer closeDrive(t, d)
	if d.fresh {
		t.Error("the database was replaced")
	}
}

// manifestRecord encodes changes as Badger appends them to its manifest.
func manifestRecord(t *testing.T, changes ...*pb.ManifestChange) []byte {
	b, err := proto.Marshal(&pb.ManifestChangeSet{Changes: changes})
	check(t, err)
	head := binary.BigEndian.AppendUint32(nil, uint32(len(b)))
	return append(binary.BigEndian.AppendUint32(head, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))), b...)
}

// If Badger cannot write or sync a manifest record, it deletes the new tables but leaves the
// record. Releases up to 0.4.0 let Badger write the manifest.
func TestDatabaseSurvivesFailedManifestUpdate(t *testing.T) {
	t.Parallel()
	missing := &pb.ManifestChange{Id: 99, Op: pb.ManifestChange_CREATE}
	flush := manifestRecord(t, missing)
	compaction := manifestRecord(t, missing, &pb.ManifestChange{Id: 1, Op: pb.ManifestChange_DELETE})
	for name, tc := range map[string]struct {
		left   []byte // bytes left in the manifest
		failed bool   // whether Badger reported an error
	}{
		"sync after a flush":      {flush, true},
		"sync after a compaction": {compaction, true},
		"partial write":           {flush[:len(flush)-1], true},
		"lost table":              {flush, false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(vfstest.MemoryDir(t))
			path := filepath.Join(cfg.Path, badgerName, badger.ManifestFilename)
			set := func(d *Drive, key string) {
				check(t, d.db.Badger().Update(func(txn *badger.Txn) error { return txn.Set([]byte(key), nil) }))
			}
			d := open(t, cfg)
			set(d, "zbefore")
			closeDrive(t, d) // writes table 1

			d = open(t, cfg)
			before, err := os.ReadFile(path)
			check(t, err)
			set(d, "zafter")
			closeDrive(t, d) // writes table 2, as the retry would
			retry := manifestRecord(t, &pb.ManifestChange{Id: 2, Op: pb.ManifestChange_CREATE})
			check(t, os.WriteFile(path, slices.Concat(before, tc.left, retry), 0o600))
			if tc.failed {
				check(t, os.WriteFile(path+"-FAILED", nil, 0o600))
			}

			d = open(t, cfg)
			defer closeDrive(t, d)
			if d.fresh == tc.failed {
				t.Fatalf("the database was replaced: %t, want %t", d.fresh, !tc.failed)
			}
			txn := d.db.Badger().NewTransaction(false)
			defer txn.Discard()
			for _, key := range []string{"zbefore", "zafter"} {
				if _, err := txn.Get([]byte(key)); tc.failed && err != nil {
					t.Errorf("get %s: %v", key, err)
				}
			}
			if marks, _ := filepath.Glob(path + "-*"); len(marks) > 0 {
				t.Errorf("files are left: %v", marks)
			}
		})
	}
}

// The record of a failed compaction lists its input as deleted, although only the input exists.
func TestOpenWithoutSpaceKeepsInputOfFailedCompaction(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	faulty := vfs.NewFaulty(vfs.OS{}, nil)
	cfg.FS = faulty
	d := open(t, cfg)
	check(t, d.db.Badger().Update(func(txn *badger.Txn) error { return txn.Set([]byte("zkept"), nil) }))
	closeDrive(t, d) // writes table 1

	dir := filepath.Join(cfg.Path, badgerName)
	path := filepath.Join(dir, badger.ManifestFilename)
	before, err := os.ReadFile(path)
	check(t, err)
	failed := manifestRecord(t,
		&pb.ManifestChange{Id: 2, Op: pb.ManifestChange_CREATE}, &pb.ManifestChange{Id: 1, Op: pb.ManifestChange_DELETE})
	check(t, os.WriteFile(path, slices.Concat(before, failed), 0o600))
	check(t, os.WriteFile(path+"-FAILED", nil, 0o600))

	var full atomic.Bool
	full.Store(true)
	faulty.SetFaults(func(call vfs.Call) vfs.Fault {
		if call.Op == vfs.OpSpace && full.Load() {
			return vfs.Fault{Space: &vfs.Space{Total: 1 << 40}}
		}
		return vfs.Fault{}
	})
	if _, err := Open(t.Context(), cfg); !kind.Is(err, kind.Full) {
		t.Fatalf("Open without space = %v, want kind.Full", err)
	}
	full.Store(false)
	d = open(t, cfg)
	defer closeDrive(t, d)
	txn := d.db.Badger().NewTransaction(false)
	defer txn.Discard()
	if _, err := txn.Get([]byte("zkept")); err != nil || d.fresh {
		t.Errorf("get: %v; the database was replaced: %t", err, d.fresh)
	}
}

func TestFailedManifestWriteTakesDriveOffline(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.MemTableBytes = minMemTable
	d := open(t, cfg)
	defer closeDrive(t, d)
	obstacle := filepath.Join(cfg.Path, badgerName, badger.ManifestFilename+".new")
	check(t, os.Mkdir(obstacle, 0o700))
	check(t, d.db.FillMemtable())
	<-d.offline
	if v := d.FlushedVersion(); v != 0 {
		t.Errorf("FlushedVersion = %d, although the manifest lists no table", v)
	}
	check(t, os.Remove(obstacle))
}
