//go:build integration

package rescue

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/scripts/stored/set"
	"holdfast/seal"
)

// driveCopy is a copy of a server's only drive, which was started and changed.
type driveCopy struct {
	dir     string
	parent  *driveCopy
	objects map[string]string // unique contents by BUCKET/KEY
}

func (c *driveCopy) isAncestorOf(other *driveCopy) bool {
	return other.parent != nil && (other.parent == c || c.isAncestorOf(other.parent))
}

// fork copies the drive, and makes random changes to a bucket in the copy. The first copy is not
// encrypted, so that each of its forks generates a different master key.
func (c *driveCopy) fork(t *testing.T, f *servertest.Fixture, random *rand.Rand, buckets ...string) *driveCopy {
	next := &driveCopy{dir: vfstest.MemoryDir(t), parent: c, objects: maps.Clone(c.objects)}
	methods := []encrypt.ServerSide{nil}
	if c.dir != "" {
		ssec, _ := encrypt.NewSSEC(set.CustomerKey())
		methods = append(methods, ssec, encrypt.NewSSE())
		check(t, os.CopyFS(next.dir, os.DirFS(c.dir)))
	}
	f.Config.Data = []string{next.dir}
	s := f.Start(t)
	for _, bucket := range buckets {
		if exists, _ := s.BucketExists(t.Context(), bucket); !exists {
			check(t, s.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}))
		}
		for i := range 10 {
			key, content := fmt.Sprint(i), strings.Repeat(fmt.Sprint(random.Uint64()), 1+500*random.IntN(2))
			if random.IntN(4) == 0 {
				check(t, s.RemoveObject(t.Context(), bucket, key, minio.RemoveObjectOptions{}))
				delete(next.objects, bucket+"/"+key)
				continue
			}
			_, err := s.PutObject(t.Context(), bucket, key, strings.NewReader(content), int64(len(content)), minio.PutObjectOptions{ServerSideEncryption: methods[i%len(methods)]})
			check(t, err)
			next.objects[bucket+"/"+key] = content
		}
	}
	check(t, s.Stop())
	return next
}

// readCurrentFiles returns the contents of the files BUCKET/KEY in the directories that match pattern,
// sorted and without duplicates.
func readCurrentFiles(t *testing.T, patterns ...string) (contents []string) {
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(pattern + "/[^_]*/*")
		for _, path := range paths {
			b, err := os.ReadFile(path)
			check(t, err)
			contents = append(contents, string(b))
		}
	}
	slices.Sort(contents)
	return slices.Compact(contents)
}

// Each set of copies must yield exactly the objects of the copies that have no descendant in the set.
// An additional drive therefore removes only versions that their own history has deleted.
func TestMoreDrivesNeverSaveLess(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	t.Log("seed", seed)
	f, random := servertest.New(t, 1, erasure.Scheme{K: 1}), rand.New(rand.NewPCG(seed, 0))
	root := (&driveCopy{objects: map[string]string{}}).fork(t, f, random, "shared")
	first := root.fork(t, f, random, "shared", "twice")
	// The last two copies have the newest objects, but lower terms than the third.
	copies := []*driveCopy{root, first, first.fork(t, f, random, "shared"), root.fork(t, f, random, "shared", "twice"), root.fork(t, f, random, "shared", "once")}
	config := func(copies ...*driveCopy) Config {
		cfg := Config{Secret: f.Config.Secret, CustomerKeys: []*seal.CustomerKey{customerKey(t)}}
		for _, c := range copies {
			cfg.Drives = append(cfg.Drives, c.dir)
		}
		return cfg
	}
	contentsOf := func(copies ...*driveCopy) (all []string) {
		for _, c := range copies {
			all = slices.AppendSeq(all, maps.Values(c.objects))
		}
		return slices.Compact(slices.Sorted(slices.Values(all)))
	}
	for mask := 1; mask < 1<<len(copies); mask++ {
		given := slices.DeleteFunc(slices.Clone(copies), func(c *driveCopy) bool { return mask>>slices.Index(copies, c)&1 == 0 })
		random.Shuffle(len(given), func(i, j int) { given[i], given[j] = given[j], given[i] })
		tips := slices.DeleteFunc(slices.Clone(given), func(c *driveCopy) bool { return slices.ContainsFunc(given, c.isAncestorOf) })
		dir := vfstest.MemoryDir(t)
		report := runInFolder(t, config(given...), dir)
		if got, want := readCurrentFiles(t, dir, dir+"/_rescue/histories/*"), contentsOf(tips...); !slices.Equal(got, want) || report.IsComplete() != (len(tips) == 1) {
			t.Errorf("copies %05b: saved %d objects, want %d; report: %+v", mask, len(got), len(want), report)
		}
	}

	current, other := copies[2], copies[3]
	t.Run("the current history changes between runs", func(t *testing.T) {
		dir := vfstest.MemoryDir(t)
		for _, given := range [][]*driveCopy{{first}, {other}, {other, current}, {current, other}} {
			runInFolder(t, config(given...), dir)
		}
		if !slices.Equal(readCurrentFiles(t, dir+"/_rescue/histories/*"), contentsOf(other)) {
			t.Error("the other history has the wrong objects")
		}
		_, list := rescueToDir(t, config(current, other), dir)
		for name, want := range current.objects {
			if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != want || list[name+"?null"].File != name {
				t.Errorf("%s is not current: %+v", name, list[name+"?null"])
			}
		}
		if slices.ContainsFunc(readCurrentFiles(t, dir), func(s string) bool { return slices.Contains(contentsOf(other), s) }) {
			t.Error("an object of the other history is still current")
		}
	})
	for _, viaFolder := range []bool{false, true} {
		t.Run(fmt.Sprint("store without SSE-C keys, via folder: ", viaFolder), func(t *testing.T) {
			target, dir, list := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t), vfstest.MemoryDir(t), vfstest.MemoryDir(t)
			store := newTestStore(t, target)
			for _, given := range [][]*driveCopy{{other}, {other, current}} {
				cfg := config(given...)
				cfg.CustomerKeys, cfg.Target, cfg.Has, cfg.List = nil, store, store.Has, list
				send := func() (*Report, error) { return Run(t.Context(), cfg) }
				if viaFolder {
					rescueToDir(t, cfg, dir)
					send = func() (*Report, error) { return Resend(t.Context(), dir, cfg) }
				}
				if report, err := send(); err != nil || len(report.Histories) != len(given)-1 || int(report.States[Refused].Versions) != (len(given)-1)*len(other.objects) {
					t.Fatalf("%d drives: %v, %+v", len(given), err, report)
				}
			}
			checkStoreHas(t, target, "", current)
			checkStoreHas(t, target, "-history-0", other)
		})
	}
}

func checkStoreHas(t *testing.T, s *servertest.Server, bucketSuffix string, c *driveCopy) {
	t.Helper()
	ssec, _ := encrypt.NewSSEC(set.CustomerKey())
	for name, want := range c.objects {
		bucket, key, _ := strings.Cut(name, "/")
		if !slices.ContainsFunc([]encrypt.ServerSide{nil, ssec}, func(sse encrypt.ServerSide) bool {
			o, err := s.GetObject(t.Context(), bucket+bucketSuffix, key, minio.GetObjectOptions{ServerSideEncryption: sse})
			check(t, err)
			defer o.Close()
			got, _ := io.ReadAll(o)
			return string(got) == want
		}) {
			t.Errorf("%s%s/%s is missing or has the wrong content", bucket, bucketSuffix, key)
		}
	}
}

// Release 0.5.0 stored no lineage, so only the terms show that the abandoned drives have diverged.
func TestAbandonedDrivesOfReleaseAreSavedSeparately(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"forced", "revived"} {
		s, cfg := openReleasedSet(t, filepath.Join(releasedSets, "0.5.0", name))
		for _, drive := range slices.Concat(s.Abandoned...) {
			cfg.Drives = append(cfg.Drives, filepath.Join(cfg.Drives[0], "../..", drive))
		}
		dir := vfstest.MemoryDir(t)
		report, all := rescueToDir(t, cfg, dir)
		if verifyRecovered(t, s, dir, all) != len(s.Objects) || report.IsComplete() || len(report.Histories) != 1 || len(report.DamagedGroups) > 0 {
			t.Errorf("%s: %+v", name, report)
		}
		for pattern, want := range map[string]int{
			"open/lost/*": 0, "history/deleted-after-recovery": 0, "history/deleted-in-lost-history": 1,
			"_rescue/histories/history-0/open/lost/*": 96, "_rescue/histories/history-0/open/before/*": 0,
		} {
			if got, _ := filepath.Glob(filepath.Join(dir, pattern)); len(got) != want {
				t.Errorf("%s: %d files match %s, want %d", name, len(got), pattern, want)
			}
		}
	}
}
