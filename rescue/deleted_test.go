//go:build integration

package rescue

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/zeebo/xxh3"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/proto/metapb"
)

// Two of five drives are outdated, and both still have the deleted versions.
func TestVersionsOnOutdatedDrivesAreWithdrawnOnce(t *testing.T) {
	const objects, deleted = 40, 30
	f := servertest.New(t, 5, erasure.Scheme{K: 3, M: 2})
	s := f.Start(t)
	requireNoError(t, s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}))
	for i := range objects {
		s.Put(t, fmt.Sprint(i), []byte("x"), nil)
	}
	requireNoError(t, s.Stop())
	var outdated []string
	for _, drive := range f.Config.Data {
		outdated = append(outdated, vfstest.MemoryDir(t))
		requireNoError(t, os.CopyFS(outdated[len(outdated)-1], os.DirFS(drive)))
	}
	s = f.Start(t)
	for i := range deleted {
		requireNoError(t, s.RemoveObject(t.Context(), "bucket", fmt.Sprint(i), minio.RemoveObjectOptions{}))
	}
	requireNoError(t, s.Stop())

	dir := vfstest.MemoryDir(t)
	if report, _ := rescueToDir(t, Config{Drives: outdated}, dir); report.States[Recovered].Versions != objects {
		t.Fatalf("from the outdated drives: %+v", report)
	}
	// Only a group's leader is certain to have applied the writes, so each outdated drive takes a turn.
	for _, first := range []int{0, 2, 3} {
		mixed := Config{Drives: slices.Concat(f.Config.Data[:first], outdated[first:first+2], f.Config.Data[first+2:])}
		preview, err := Run(t.Context(), mixed)
		requireNoError(t, err)
		withdrawn, _ := rescueToDir(t, mixed, dir)
		repeated, _ := rescueToDir(t, mixed, dir)
		for run, report := range []*Report{preview, withdrawn, repeated} {
			n := report.States[Deleted].Versions
			if n > deleted || n != preview.States[Deleted].Versions || report.States[Recovered].Versions != objects-deleted {
				t.Errorf("drive %d, run %d: %+v", first, run, report.States)
			}
		}
	}
	for i := range objects {
		if _, err := os.Stat(filepath.Join(dir, "bucket", fmt.Sprint(i))); (err == nil) != (i >= deleted) {
			t.Errorf("object %d: %v", i, err)
		}
	}
}

// withdrawalRecorder checks the order of withdrawals, and measures the memory at the last one.
type withdrawalRecorder struct {
	failingTarget
	want, count int
	heap        int64
}

func (w *withdrawalRecorder) Withdraw(e *Entry) error {
	if e.Key != fmt.Sprint(w.count) {
		return fmt.Errorf("withdrawal %d is out of order", w.count)
	}
	if w.count++; w.count == w.want {
		w.heap = liveHeap()
	}
	return nil
}

// withdrawalMemory returns the memory that is needed to withdraw n saved versions from a directory,
// plus the memory to withdraw them from a copy of the directory.
func withdrawalMemory(t *testing.T, n int) int64 {
	t.Helper()
	deleted := func(i int) *version {
		m := &metapb.Manifest{VersionId: []byte{1}, ModifiedMs: 1000, Etag: "etag"}
		return &version{bucket: &metapb.Bucket{Name: "b"}, key: fmt.Sprint(i), manifest: m}
	}
	dir, copied := vfstest.MemoryDir(t), vfstest.MemoryDir(t)
	aux := filepath.Join(dir, AuxDirName)
	for _, listDir := range []string{aux, copied} {
		withList(t, listDir, func(l *versionList) {
			for i := range n {
				e := deleted(i).toEntry()
				e.State = Recovered
				requireNoError(t, l.add(&e))
			}
		})
	}
	before := liveHeap()
	first, second := &withdrawalRecorder{want: n}, &withdrawalRecorder{want: n}
	l, err := openList(aux, listIdentity{}, first, alwaysExists)
	requireNoError(t, err)
	r := &run{cfg: Config{Target: first}, list: l, report: &Report{}}
	for i := range n {
		requireNoError(t, r.rescueKey(t.Context(), job{[]*version{deleted(i)}, true}))
	}
	requireNoError(t, r.withdrawDeleted(t.Context()), l.close())
	_, err = Resend(t.Context(), dir, Config{Target: second, Has: alwaysExists, List: copied})
	requireNoError(t, err)
	if first.count != n || second.count != n {
		t.Fatalf("withdrew %d and %d versions, want %d", first.count, second.count, n)
	}
	return first.heap + second.heap - 2*before
}

func TestMemoryDoesNotGrowWithDeletedVersions(t *testing.T) {
	const n = 1000
	small, large := withdrawalMemory(t, n), withdrawalMemory(t, 10*n)
	t.Logf("%d bytes for %d versions, %d bytes for %d", small, n, large, 10*n)
	if large-small > 9*n*8 { // less than one hash per additional version
		t.Error("the memory grows with the number of deleted versions")
	}
}

func TestHashSetMemory(t *testing.T) {
	const n = 60_000
	space := &scratchSpace{dir: vfstest.MemoryDir(t)}
	for space, maxBytesPerHash := range map[*scratchSpace]int64{space: 1, nil: 64} {
		before, add := liveHeap(), newHashSet(space)
		for i := range uint64(n) {
			if !add(xxh3.Uint128{Lo: i}) {
				t.Fatalf("hash %d is not new", i)
			}
		}
		used := liveHeap() - before
		t.Logf("%d bytes per hash", used/n)
		if add(xxh3.Uint128{Lo: 1}) || used > n*maxBytesPerHash {
			t.Errorf("the set has lost a hash, or uses %d bytes for %d hashes", used, n)
		}
	}
	requireNoError(t, space.close())
}
