//go:build integration

package rescue

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/rescue/disk"
)

func requireNoError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// countingIndex counts the lookups in a drive's shard index.
type countingIndex struct {
	shardIndex
	probes *atomic.Int64
}

func (c countingIndex) Shards(data id.Data) []disk.Shard {
	c.probes.Add(1)
	return c.shardIndex.Shards(data)
}

// countProbes rescues all objects, and returns the number of lookups in the shard indexes. If prepare
// is not nil, it can change the finder first.
func countProbes(t *testing.T, paths []string, objects int64, prepare func(*shardFinder)) int64 {
	t.Helper()
	drives, err := openDrives(paths)
	requireNoError(t, err)
	finder, probes := newShardFinder(drives), new(atomic.Int64)
	for i, d := range drives {
		defer d.Close()
		finder.drives[i] = countingIndex{d, probes}
	}
	if prepare != nil {
		prepare(finder)
	}
	dir := vfstest.MemoryDir(t)
	f, err := NewFolder(dir)
	requireNoError(t, err)
	r := &run{cfg: Config{Target: f, Has: f.Has, List: filepath.Join(dir, AuxDirName), Parallel: 4}, reader: &reader{finder}, report: &Report{}, keys: &keyUnwrapper{}}
	r.metadata, err = readMetadata(drives)
	requireNoError(t, err)
	requireNoError(t, r.rescueAll(t.Context()), f.Close())
	if r.report.States[Recovered].Versions != objects {
		t.Fatalf("recovered %+v, want %d objects", r.report.States, objects)
	}
	return probes.Load()
}

func TestOnlyRecordedDrivesAreProbed(t *testing.T) {
	const drives, shards, n = 8, 3, 10
	f := servertest.New(t, drives, erasure.Scheme{K: 2, M: 1})
	written := int64(0)
	for _, objects := range []int64{n, 10 * n} {
		s := f.Start(t)
		if written == 0 {
			requireNoError(t, s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}))
		}
		for ; written < objects; written++ {
			s.Put(t, fmt.Sprint("key", written), servertest.Payload(20_000), nil)
		}
		requireNoError(t, s.Stop())
		if got := countProbes(t, f.Config.Data, objects, nil); got > shards*objects {
			t.Errorf("%d objects took %d probes, want at most %d each", objects, got, shards)
		}
	}
	// Every record references other drives, as if the shards had been moved since.
	got := countProbes(t, f.Config.Data, written, func(s *shardFinder) { s.drives = append(s.drives[3:], s.drives[:3]...) })
	if got <= shards*written || got > drives*written {
		t.Errorf("with outdated records, %d objects took %d probes", written, got)
	}
}

// A shard on an unrecorded drive is also used if the recorded drives have enough, but corrupt, shards.
func TestSearchAddsOtherDrivesAfterFailedRead(t *testing.T) {
	layout := erasure.Layout{Scheme: erasure.Scheme{K: 1, M: 1}, BlockLen: 4096, Length: 100}
	s := &shardFinder{byID: map[string]int{"recorded": 0}}
	for index := range 2 {
		s.drives = append(s.drives, fixedIndex{{Spec: disk.Spec{Index: index, K: 1, M: 1, BlockLen: layout.BlockLen, Length: layout.ShardLen()}}})
	}
	for _, succeedsWith := range []int{1, 2, 3} {
		attempts := 0
		err := s.search(t.Context(), id.Data{}, layout.Length, [][]byte{[]byte("recorded"), nil}, func(found []*shardSet) error {
			if attempts++; found[0].numAvailable() < succeedsWith {
				return errTooFewIntactShards
			}
			return nil
		})
		if attempts != min(succeedsWith, 2) || (err == nil) != (succeedsWith <= 2) {
			t.Errorf("if %d shards are needed: %d attempts, %v", succeedsWith, attempts, err)
		}
	}
}

type fixedIndex []disk.Shard

func (f fixedIndex) Shards(id.Data) []disk.Shard { return f }

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// writeEarlierOutput creates the files that release 0.4.0 leaves after it has saved n objects.
func writeEarlierOutput(t *testing.T, dir string, n int) {
	t.Helper()
	aux := filepath.Join(dir, AuxDirName)
	requireNoError(t, os.Mkdir(aux, 0o700), os.Mkdir(filepath.Join(dir, "b"), 0o700))
	var list, sent bytes.Buffer
	for i := range n {
		fmt.Fprintf(&list, `{"state":"came","file":"b/%d","bucket":"b","key":"%[1]d","version":"null","newest":true,"modified":"2001-09-09T01:46:40Z","size":0}`+"\n", i)
		hash := hashObjectKey("b", fmt.Sprint(i)).Bytes()
		sent.Write(hash[:])
		requireNoError(t, os.WriteFile(filepath.Join(dir, "b", fmt.Sprint(i)), nil, 0o600))
	}
	requireNoError(t, os.WriteFile(filepath.Join(aux, ListFileName), list.Bytes(), 0o600), os.WriteFile(filepath.Join(aux, sentKeysFileName), sent.Bytes(), 0o600))
}

// resumeMemory returns the memory that is needed to resume a rescue of n objects to a directory or a
// store, and to upload the directory.
func resumeMemory(t *testing.T, n int) int64 {
	t.Helper()
	dir := vfstest.MemoryDir(t)
	aux := filepath.Join(dir, AuxDirName)
	writeEarlierOutput(t, dir, n)
	before := liveHeap()
	f, err := NewFolder(dir)
	requireNoError(t, err)
	l, err := openList(aux, listIdentity{}, f, f.Has)
	requireNoError(t, err)
	saved, err := openSavedList(filepath.Join(aux, ListFileName), aux)
	requireNoError(t, err)
	sent, found, used := &sentKeys{dir: aux}, 0, int64(0)
	requireNoError(t, saved.forEachKey(func(versions []Entry) error {
		wasSent, err := sent.has("b", versions[0].Key)
		if wasSent && l.wasRecovered(&versions[0]) {
			found++
		}
		if found == n {
			used = liveHeap() - before
		}
		return err
	}))
	if found != n || l.wasRecovered(newTestItem("new", "null", true, "").Entry) {
		t.Errorf("found %d of %d saved objects, or an object that was not saved", found, n)
	}
	requireNoError(t, sent.close(), saved.close(), l.close(), f.Close())
	return used
}

func TestResumeMemoryDoesNotGrowWithObjects(t *testing.T) {
	const n = 1000
	small, large := resumeMemory(t, n), resumeMemory(t, 10*n)
	t.Logf("%d bytes for %d objects, %d bytes for %d", small, n, large, 10*n)
	if large-small > 9*n*8 { // less than one hash per additional object
		t.Error("the memory grows with the number of objects")
	}
}
