//go:build integration

package rescue

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func alwaysExists(*Entry) bool { return true }

// withList opens the list in dir, calls use, closes the list, and returns the contents of the file.
func withList(t *testing.T, dir string, use func(l *versionList)) []byte {
	t.Helper()
	l, err := openList(dir, listIdentity{}, failingTarget{}, alwaysExists)
	if err != nil {
		t.Fatal(err)
	}
	use(l)
	if err := l.close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, ListFileName))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// readSavedList returns the saved versions in the order of an upload, and the deleted versions.
func readSavedList(t *testing.T, path string) (saved, deleted []Entry, err error) {
	l, err := openSavedList(path, t.TempDir())
	if err != nil {
		return nil, nil, err
	}
	err = l.forEachKey(func(versions []Entry) error { saved = append(saved, versions...); return nil })
	deletedErr := l.forEachLine(func(e *Entry, _ int64) error {
		if e.State == Deleted {
			deleted = append(deleted, *e)
		}
		return nil
	})
	return saved, deleted, errors.Join(err, deletedErr, l.close())
}

// Decrypting x in a later run must remove the encrypted copy of x, but not an unrelated object
// named x.sealed.
func TestDecryptKeepsObjectWithSealedSuffix(t *testing.T) {
	dir := t.TempDir()
	f, err := NewFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	other, closed, opened := newTestItem("x.sealed", "null", true, "another"), newTestItem("x", "null", true, "secret"), newTestItem("x", "null", true, "plain")
	closed.State, closed.Encryption, opened.Encryption = Sealed, "SSE-C", "SSE-C"
	for _, v := range []*Item{other, closed, opened} {
		if err := f.Put(t.Context(), v); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(filepath.Join(dir, "b", "x.sealed")); err != nil || string(b) != "another" {
		t.Errorf("the object x.sealed is %q now, %v", b, err)
	}
	if _, err := os.Stat(filepath.Join(dir, closed.File)); !os.IsNotExist(err) {
		t.Errorf("%s is still there: %v", closed.File, err)
	}
}

// Null versions share an ID. A newer null version must be recovered even if an older one is listed,
// and an older one must be skipped.
func TestNewerNullVersionIsRecovered(t *testing.T) {
	at := func(seconds int64, etag string) *Entry {
		return &Entry{State: Recovered, Bucket: "b", Key: "k", Version: "null", Modified: time.Unix(seconds, 0).UTC(), ETag: etag}
	}
	dir := t.TempDir()
	withList(t, dir, func(l *versionList) {
		if err := l.add(at(20, "two")); err != nil {
			t.Fatal(err)
		}
	})
	withList(t, dir, func(l *versionList) {
		for _, c := range []struct {
			e    *Entry
			came bool
		}{{at(20, "two"), true}, {at(30, "three"), false}, {at(20, "other"), false}, {at(10, "one"), true}} {
			if l.wasRecovered(c.e) != c.came {
				t.Errorf("%s modified at %v: wasRecovered = %v", c.e.ETag, c.e.Modified, !c.came)
			}
		}
	})
}

// An encrypted file cannot be decrypted without the manifest in its entry, so a run with different
// drives or buckets must keep that entry.
func TestListKeepsSealedEntries(t *testing.T) {
	dir := t.TempDir()
	e := newTestItem("k", "null", true, "x").Entry
	e.State, e.Record = Sealed, []byte("the record")
	before := withList(t, dir, func(l *versionList) {
		if err := l.add(e); err != nil {
			t.Fatal(err)
		}
	})
	for range 2 {
		if after := withList(t, dir, func(*versionList) {}); !bytes.Equal(after, before) {
			t.Fatalf("list changed from %q to %q", before, after)
		}
	}
	opened := *e
	opened.State, opened.Record = Recovered, nil
	after := withList(t, dir, func(l *versionList) {
		if err := l.add(&opened); err != nil {
			t.Fatal(err)
		}
	})
	if bytes.Count(after, []byte("\n")) != 1 || !bytes.Contains(after, []byte(`"state":"came"`)) {
		t.Errorf("list after decryption: %q", after)
	}
}

// A second concurrent run would delete the temporary files of the first.
func TestConcurrentRunsAreRejected(t *testing.T) {
	dir := t.TempDir()
	f, err := NewFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	if other, err := NewFolder(dir); err == nil {
		other.Close()
		t.Error("a second run opened the locked directory")
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if f, err = NewFolder(dir); err != nil {
		t.Fatal(err)
	}
	f.Close()
	withList(t, dir, func(*versionList) {
		if other, err := openList(dir, listIdentity{}, failingTarget{}, alwaysExists); err == nil {
			_ = other.close()
			t.Error("a second run opened the locked list")
		}
	})
}

// BUCKET/KEY must hold the newest version even if a later run finds it. The previous version is
// moved, and the list records its new path.
func TestNewestVersionGetsPlainPath(t *testing.T) {
	dir := t.TempDir()
	save := func(version, text string, seconds int64, marker bool) {
		t.Helper()
		f, err := NewFolder(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		l, err := openList(filepath.Join(dir, AuxDirName), listIdentity{}, f, f.Has)
		if err != nil {
			t.Fatal(err)
		}
		v := newTestItem("k", version, true, text)
		v.Modified, v.DeleteMarker = time.Unix(seconds, 0).UTC(), marker
		if err := errors.Join(f.Put(t.Context(), v), l.add(v.Entry), l.close()); err != nil {
			t.Fatal(err)
		}
	}
	check := func(newest string, want ...string) {
		t.Helper()
		if b, err := os.ReadFile(filepath.Join(dir, "b", "k")); string(b) != newest {
			t.Errorf("b/k is %q, not %q: %v", b, newest, err)
		}
		all, _, err := readSavedList(t, filepath.Join(dir, AuxDirName, ListFileName))
		var got []string
		for _, e := range all {
			b, _ := os.ReadFile(filepath.Join(dir, e.File))
			if got = append(got, string(b)); e.Newest != (len(got) == len(want)) {
				t.Errorf("%s: Newest = %v", b, e.Newest)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("the list has %q, not %q: %v", got, want, err)
		}
	}
	save("null", "first", 10, false)
	save("null", "second", 20, false)
	check("second", "first", "second")
	save("0a", "third", 30, false)
	check("third", "first", "second", "third")
	save("0b", "", 40, true)
	check("", "first", "second", "third", "")
}

// A list describes one cluster and one target, and must not be reused with another.
func TestListRejectsDifferentClusterOrTarget(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		of listIdentity
		ok bool
	}{
		{listIdentity{"1", "https://a:9000 s3://x/y/"}, true}, {listIdentity{"1", "https://a:9000 s3://x/y/"}, true}, {listIdentity{"1", "https://b:9000 s3://x/y/"}, false},
		{listIdentity{"1", "https://a:9000 s3://x/"}, false}, {listIdentity{"2", "https://a:9000 s3://x/y/"}, false}, {listIdentity{"1", ""}, false},
	} {
		l, err := openList(dir, c.of, failingTarget{}, alwaysExists)
		if (err == nil) != c.ok {
			t.Errorf("%v: %v", c.of, err)
		}
		if err == nil {
			err = l.close()
		}
		if c.ok && err != nil {
			t.Error(err)
		}
	}
}

// A later run can find additional versions of a key. "rescue DIR --to s3://" sends versions in list
// order, so the list must reflect the updated order.
func TestListUsesVersionOrderOfLatestRun(t *testing.T) {
	dir := t.TempDir()
	version := func(id string, newer int) *Entry {
		e := newTestItem("k", id, newer == 0, "x").Entry
		e.Newer = newer
		return e
	}
	withList(t, dir, func(l *versionList) {
		if err := l.add(version("0a", 0)); err != nil {
			t.Fatal(err)
		}
	})
	withList(t, dir, func(l *versionList) {
		if e := version("0a", 2); !l.wasRecovered(e) {
			t.Error("previously recovered version was not recognized")
		}
		if err := errors.Join(l.add(version("0b", 1)), l.add(version("0c", 0))); err != nil {
			t.Fatal(err)
		}
	})
	all, _, err := readSavedList(t, filepath.Join(dir, ListFileName))
	if err != nil || len(all) != 3 || all[0].Version != "0a" || all[1].Version != "0b" {
		t.Errorf("the order is %+v, %v", all, err)
	}
}

// If a user modifies a recovered file, the next run saves the version again at another path and
// keeps the modified file.
func TestModifiedFileIsRecoveredAgain(t *testing.T) {
	dir := t.TempDir()
	for _, run := range []string{"first", "second"} {
		f, err := NewFolder(dir)
		if err != nil {
			t.Fatal(err)
		}
		l, err := openList(filepath.Join(dir, AuxDirName), listIdentity{}, f, f.Has)
		if err != nil {
			t.Fatal(err)
		}
		v := newTestItem("k", "null", true, "as it was")
		if err := errors.Join(f.Put(t.Context(), v), l.add(v.Entry), l.close(), f.Close()); err != nil {
			t.Fatal(err)
		}
		if b, err := os.ReadFile(filepath.Join(dir, v.File)); err != nil || string(b) != "as it was" {
			t.Errorf("the %s run: %q, %v", run, b, err)
		}
		if run == "second" {
			break
		}
		if err := os.WriteFile(filepath.Join(dir, "b", "k"), []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(filepath.Join(dir, "b", "k")); err != nil || string(b) != "mine" {
		t.Errorf("the file is %q now, %v", b, err)
	}
	all, _, err := readSavedList(t, filepath.Join(dir, AuxDirName, ListFileName))
	if err != nil || len(all) != 1 || all[0].File == "b/k" {
		t.Errorf("the list has %+v, %v", all, err)
	}
}
