//go:build integration

package rescue

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/meta/backup"
	"holdfast/scripts/stored/set"
	"holdfast/seal"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeAndBackUp stores objects of every kind, backs up the metadata and returns the objects.
func writeAndBackUp(t *testing.T, s *servertest.Server) map[string][]byte {
	check(t, s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}))
	ssec, _ := encrypt.NewSSEC(set.CustomerKey())
	objects := map[string][]byte{"multipart": servertest.Payload(5<<20 + 100)}
	_, err := s.PutObject(t.Context(), "bucket", "multipart", bytes.NewReader(objects["multipart"]), 5<<20+100,
		minio.PutObjectOptions{PartSize: 5 << 20, ServerSideEncryption: ssec})
	check(t, err)
	s.Put(t, "0-100", []byte("overwritten below"), nil)
	for i, sse := range []encrypt.ServerSide{nil, ssec, encrypt.NewSSE()} {
		for _, size := range []int{0, 100, 8000, 8001, 8002, 30_000, 1 << 20} {
			key := fmt.Sprintf("%d-%d", i, size)
			objects[key] = servertest.Payload(size)
			s.Put(t, key, objects[key], sse)
		}
	}
	if status, body := s.SendRequest(t, servertest.Root, "s3", http.MethodPost, "/-/admin/v1/metadata/backup", ""); status != http.StatusAccepted {
		t.Fatal(status, body)
	}
	servertest.Eventually(t, "the backup", func() bool { return s.Operator.Status(t.Context()).Backup.Copies == 3 })
	return objects
}

// forEachMatch calls change for the files of all drives in dir that match one of the patterns.
func forEachMatch(t *testing.T, dir, patterns string, change func(path string) error) {
	t.Helper()
	for pattern := range strings.FieldsSeq(patterns) {
		paths, _ := filepath.Glob(filepath.Join(dir, "drive*", pattern))
		if len(paths) == 0 {
			t.Fatalf("no file matches %s", pattern)
		}
		for _, path := range paths {
			check(t, change(path))
		}
	}
}

// overwrite returns a function that destroys every occurrence of a byte sequence in a file.
func overwrite(sequence string) func(string) error {
	return func(path string) error {
		b, _ := os.ReadFile(path)
		return os.WriteFile(path, bytes.ReplaceAll(b, []byte(sequence), bytes.Repeat([]byte{0xEE}, len(sequence))), 0o600)
	}
}

func TestRescueUsesBestSurvivingMetadata(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 1})
	f.Config.ReclaimAfter = time.Millisecond
	s := f.Start(t)
	backedUp := writeAndBackUp(t, s)
	// The backup's data records become obsolete: the shards get other drives and another generation.
	oldBlobs, _ := filepath.Glob(filepath.Join(f.Dir, "drive*/blobs/*/*"))
	oldBlobs = slices.DeleteFunc(oldBlobs, func(path string) bool { // drives create empty files in advance
		info, err := os.Stat(path)
		return err != nil || info.Size() == 0
	})
	servertest.Eventually(t, "the scheme change", func() bool {
		_, err := s.Operator.SetScheme(t.Context(), "3+1", true)
		return err == nil
	})
	servertest.Eventually(t, "re-encoding", func() bool { return s.Operator.Status(t.Context()).Schemes.Done })
	all := maps.Clone(backedUp)
	for i := range 20 {
		key := fmt.Sprint("later", i)
		all[key] = servertest.Payload(8000)
		s.Put(t, key, all[key], nil)
	}
	check(t, s.Stop())
	for _, path := range oldBlobs {
		os.Remove(path)
	}
	const initialConfig = "\x01\x04\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00" // version, next raft ID, members
	mark := func(path string) error { return os.WriteFile(filepath.Join(path, "DAMAGED"), nil, 0o600) }
	setAside := func(path string) error { return os.Rename(path, path+".damaged.2") }
	for _, c := range []struct {
		name, remove, pattern string
		change                func(path string) error
		want                  map[string][]byte
		mayLose               int
		complete, fromBackup  bool
	}{
		{name: "intact", want: all, complete: true},
		{name: "only backups", remove: "badger raft", want: backedUp, fromBackup: true},
		{name: "marked in place", remove: "raft backup", pattern: "badger", change: mark, want: all},
		{name: "database set aside", remove: "raft", pattern: "badger", want: all, fromBackup: true,
			change: func(path string) error { mark(path); return os.Rename(path, path+".damaged") }},
		{name: "log set aside", remove: "badger backup", pattern: "raft", change: setAside, want: all},
		{name: "no manifest", remove: "raft backup badger/MANIFEST", want: all},
		{name: "gap in the logs", remove: "badger backup", pattern: "raft/*.log", change: overwrite("overwritten below"), want: all},
		{name: "gap before the backup", remove: "badger", pattern: "raft/*.log", change: overwrite("overwritten below"), want: all, fromBackup: true},
		{name: "group assignments lost", remove: "raft", pattern: "badger/*.sst", change: overwrite(initialConfig), want: all, mayLose: 1, fromBackup: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := vfstest.MemoryDir(t)
			check(t, os.CopyFS(dir, os.DirFS(f.Dir)))
			forEachMatch(t, dir, c.remove, os.RemoveAll)
			forEachMatch(t, dir, c.pattern, c.change)
			cfg := Config{Secret: f.Config.Secret, CustomerKeys: []*seal.CustomerKey{customerKey(t)}}
			cfg.Drives, _ = filepath.Glob(filepath.Join(dir, "drive*"))
			report, _ := rescueToDir(t, cfg, filepath.Join(dir, "out"))
			var lost []string
			for key, want := range c.want {
				if got, err := os.ReadFile(filepath.Join(dir, "out/bucket", key)); err != nil {
					lost = append(lost, key)
				} else if !bytes.Equal(got, want) {
					t.Errorf("%s has the wrong content", key)
				}
			}
			if len(lost) > c.mayLose || report.IsComplete() != c.complete || len(report.Backups) > 0 != c.fromBackup {
				t.Errorf("lost %q; report: %+v", lost, report)
			}
		})
	}
}

// The log positions of a reinitialized group are not comparable with those of its backups.
func TestRescueSavesReinitializedGroupsAndBackups(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
	check(t, f.Start(t).Stop())
	old := vfstest.MemoryDir(t)
	check(t, os.CopyFS(old, os.DirFS(f.Dir)))
	s := f.Start(t)
	objects := writeAndBackUp(t, s)
	check(t, s.Stop())
	forEachMatch(t, f.Dir, "badger raft", func(path string) error {
		os.RemoveAll(path)
		return os.Rename(strings.Replace(path, f.Dir, old, 1), path)
	})
	s = f.Start(t)
	check(t, s.MakeBucket(t.Context(), "later", minio.MakeBucketOptions{}))
	const added = 8
	for i := range added {
		_, err := s.PutObject(t.Context(), "later", fmt.Sprint(i), strings.NewReader("x"), 1, minio.PutObjectOptions{})
		check(t, err)
	}
	check(t, s.Stop())
	forEachMatch(t, f.Dir, "backup/*", func(path string) error { return backup.Keep(vfs.OS{}, path) })
	report, err := Run(t.Context(), Config{Drives: f.Config.Data, Secret: f.Config.Secret, CustomerKeys: []*seal.CustomerKey{customerKey(t)}})
	check(t, err)
	saved := report.States[Recovered].Versions
	for _, h := range report.Histories {
		saved += h.States[Recovered].Versions
	}
	if int(saved) != len(objects)+added || report.IsComplete() {
		t.Errorf("want %d objects and a warning: %+v", len(objects)+added, report)
	}
}
