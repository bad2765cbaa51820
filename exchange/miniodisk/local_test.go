package miniodisk

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"holdfast/internal/testsupport/miniotest"
)

func TestDriveWalkSelectsKeysInS3Order(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, dir+"/"+formatPath, nil)
	var keys []string
	for seed := range 150 {
		key := rapid.StringMatching(`^[-0a]{1,2}(/[-0a]{1,2}){0,2}/?$`).Example(seed)
		writeFile(t, dir+"/"+keyPath("bucket", key)+"/xl.meta", []byte(key))
		keys = append(keys, key)
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	rapid.Check(t, func(t *rapid.T) {
		cut := func(label string) string {
			key := rapid.SampledFrom(keys).Draw(t, label)
			return key[:rapid.IntRange(0, len(key)).Draw(t, "length")]
		}
		prefix, after := cut("prefix"), cut("after")
		var got []string
		noError(t, NewDrive(dir).Walk(t.Context(), "bucket", prefix, after, func(e Entry) error {
			if got = append(got, e.Key); string(e.Meta) != e.Key {
				return fmt.Errorf("%s has the metadata of %s", e.Key, e.Meta)
			}
			return nil
		}))
		want := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return k <= after || !strings.HasPrefix(k, prefix) })
		if !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}

func TestWalkReportsUnreadableEntries(t *testing.T) {
	dir := miniotest.Unpack(t, miniotest.Single).Drives[0]
	noError(t, os.Symlink("../plain", dir+"/empty/link"))
	noError(t, os.Symlink("plain", dir+"/linked"))
	noError(t, os.Mkdir(dir+"/empty/pipe", 0o755))
	noError(t, unix.Mkfifo(dir+"/empty/pipe/xl.meta", 0o644))
	writeFile(t, dir+"/empty/truncated/xl.meta", nil)
	want := []string{"link/", "pipe", "truncated"}
	if os.Geteuid() != 0 {
		noError(t, os.Mkdir(dir+"/empty/unreadable", 0))
		want = append(want, "unreadable", "unreadable/")
	}
	v := openDirs(t, dir)
	var got []string
	for _, k := range walkKeys(t, v, "empty", "") {
		wantError(t, k.Err, ErrCorrupt)
		got = append(got, k.Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	ignore := func(*Key) error { return nil }
	noError(t, v.Walk(t.Context(), "empty", "", "link/", ignore))
	wantError(t, v.Walk(t.Context(), "empty", "link/a", "", ignore), ErrUnavailable)
	wantError(t, v.Walk(t.Context(), "linked", "", "", ignore), ErrUnavailable)

	noError(t, os.Rename(dir, dir+"-unmounted"))
	wantError(t, v.Walk(t.Context(), "plain", "", "", ignore), ErrUnavailable)
	_, err := v.Lookup(t.Context(), "plain", "small")
	wantError(t, err, ErrUnavailable)
}

func TestUnreadableDirectoriesDoNotOutvoteAKey(t *testing.T) {
	dirs := miniotest.Unpack(t, miniotest.Set).Drives
	for _, dir := range dirs[1:] {
		noError(t, os.Rename(dir+"/plain/self-copy", dir+"/moved"))
		noError(t, os.Symlink("../moved", dir+"/plain/self-copy"))
	}
	for after, want := range map[string]int{"": 3, "self-copy/": 2} {
		failed := 0
		noError(t, openDirs(t, dirs...).Walk(t.Context(), "plain", "", after, func(k *Key) error {
			if k.Err != nil {
				failed++
			}
			return nil
		}))
		if failed != want {
			t.Errorf("after %q: %d keys have an error, want %d", after, failed, want)
		}
	}
}

func TestDriveIsConfinedToBuckets(t *testing.T) {
	dir := miniotest.Unpack(t, miniotest.Tiered).Drives[0]
	writeFile(t, dir+"/.holdfast/key/xl.meta", nil)
	noError(t, os.Symlink("../.holdfast", dir+"/tiered/link"))
	d := NewDrive(dir)
	noError(t, d.Retire(t.Context()))
	for _, path := range []string{".holdfast/key", "./.holdfast/key", "tiered/../.holdfast/key", "tiered/link/key", dir + "/.holdfast/key"} {
		bucket, key, _ := strings.Cut(path, "/")
		if _, err := d.ReadAt(t.Context(), path+"/xl.meta", 0, 1); err == nil || d.RemoveKey(t.Context(), bucket, key) == nil {
			t.Errorf("%s is accessible", path)
		}
	}
	wantError(t, d.RemoveKey(t.Context(), SystemBucket, "pool.bin"), fs.ErrInvalid)
	_, err := d.ReadAt(t.Context(), formatPath, 0, MaxRead+1)
	wantError(t, err, fs.ErrInvalid)
}

func TestRemoveKeyDeletesOnlyThatKey(t *testing.T) {
	recorded := miniotest.Unpack(t, miniotest.Set)
	v := openDirs(t, recorded.Drives...)
	if v.RemoveKey(t.Context(), "plain", "small") == nil {
		t.Fatal("removed a key from drives that are not retired")
	}
	for range 2 {
		noError(t, v.Retire(t.Context()))
		noError(t, v.RemoveKey(t.Context(), "plain", "a"))
		noError(t, v.RemoveKey(t.Context(), "plain", "names"))
	}
	remaining := slices.DeleteFunc(recorded.Versions, func(w miniotest.Version) bool { return w.Key == "a" })
	compareVolume(t, openDirs(t, recorded.Drives...), remaining, ParityRequired)

	dir := recorded.Drives[0]
	writeFile(t, dir+"/plain/large/notes", nil)
	writeFile(t, dir+"/plain/old/xl.meta", []byte("XL2 1   "))
	wantError(t, v.RemoveKey(t.Context(), "plain", "old"), ErrUnsupported)
	for _, w := range remaining {
		noError(t, v.RemoveKey(t.Context(), w.Bucket, w.Key))
	}
	for pattern, want := range map[string]string{"v*": "[vault]", "[a-z]*/*": "[plain/large plain/old]", "[a-z]*/*/*": "[plain/large/notes plain/old/xl.meta]"} {
		if got, _ := fs.Glob(os.DirFS(dir), pattern); fmt.Sprint(got) != want {
			t.Errorf("%v remain, want %s", got, want)
		}
	}
}

func TestMarksFollowTemporaryDirectory(t *testing.T) {
	dir := miniotest.Unpack(t, miniotest.Tiered).Drives[0]
	v := openDirs(t, dir)
	marksAt := func(modified time.Time) map[string]string {
		noError(t, os.Chtimes(dir+"/.minio.sys/tmp", modified, modified))
		return v.Marks(t.Context())
	}
	if first := marksAt(time.Unix(100, 5e8)); !maps.Equal(first, marksAt(time.Unix(100, 0))) || maps.Equal(first, marksAt(time.Unix(101, 0))) {
		t.Error("the mark must change with whole seconds only")
	}
	noError(t, v.Retire(t.Context()))
	if marks := v.Marks(t.Context()); len(marks) > 0 {
		t.Errorf("a retired drive has the mark %v", marks)
	}
}

func BenchmarkWalk(b *testing.B) {
	for _, keys := range []int{2_000, 20_000} {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			dirs := miniotest.Unpack(b, miniotest.Set).Drives
			for _, dir := range dirs {
				meta := readFile(b, dir+"/vault/small/xl.meta")
				for i := range keys {
					writeFile(b, fmt.Sprintf("%s/empty/%d/xl.meta", dir, i), meta)
				}
			}
			v := openDirs(b, dirs...)
			for b.Loop() {
				noError(b, v.Walk(b.Context(), "empty", "", "", func(k *Key) error { return k.Err }))
			}
			b.ReportMetric(float64(keys*b.N)/b.Elapsed().Seconds(), "versions/s")
		})
	}
}
