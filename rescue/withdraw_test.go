//go:build integration

package rescue

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/proto/metapb"
)

// runWithDeletions simulates a later run whose metadata has the given live and deleted versions,
// newest first.
func runWithDeletions(t *testing.T, l *versionList, target Target, live, deleted []*version) *Report {
	t.Helper()
	r := &run{cfg: Config{Target: target}, list: l, report: &Report{}}
	for _, j := range []job{{live, false}, {deleted, true}} {
		if err := r.rescueKey(t.Context(), j); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(r.withdrawDeleted(t.Context()), l.close()); err != nil {
		t.Fatal(err)
	}
	return r.report
}

// The first run sees only a stale replica. Later runs learn that the newest version was deleted,
// and must make the previous version current.
func TestDeletedVersionIsWithdrawn(t *testing.T) {
	on := func(id byte, newer int) *version {
		m := &metapb.Manifest{VersionId: []byte{id}, ModifiedMs: int64(id) * 1000, Size: 5}
		return &version{bucket: &metapb.Bucket{Name: "b"}, key: "k", manifest: m, newest: newer == 0, newerVersions: newer}
	}
	text := map[byte]string{1: "first", 2: "later"}
	first := func(l *versionList, to Target) {
		t.Helper()
		for _, v := range []*version{on(1, 1), on(2, 0)} {
			item := newTestItem("k", v.id(), v.newest, text[v.manifest.VersionId[0]])
			item.Newer, item.Modified = v.newerVersions, time.UnixMilli(v.manifest.ModifiedMs).UTC()
			if err := to.Put(t.Context(), item); err != nil {
				t.Fatal(err)
			}
			if err := l.add(item.Entry); err != nil {
				t.Fatal(err)
			}
		}
		if err := l.close(); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	begin := func() (*versionList, *Folder) {
		t.Helper()
		f, err := NewFolder(dir)
		if err != nil {
			t.Fatal(err)
		}
		l, err := openList(filepath.Join(dir, AuxDirName), listIdentity{}, f, f.Has)
		if err != nil {
			t.Fatal(err)
		}
		return l, f
	}
	l, f := begin()
	first(l, f)
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	for _, run := range []string{"second", "third"} {
		l, f = begin()
		report := runWithDeletions(t, l, f, []*version{on(1, 0)}, []*version{on(2, 0)})
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if report.States[Deleted].Versions != 1 || report.PreviouslyRecovered.Versions != 1 || !report.IsComplete() {
			t.Errorf("the %s run: %+v", run, report)
		}
		if b, err := os.ReadFile(filepath.Join(dir, "b", "k")); err != nil || string(b) != "first" {
			t.Errorf("after the %s run, b/k is %q: %v", run, b, err)
		}
		if b, err := os.ReadFile(filepath.Join(dir, AuxDirName, "versions", "b", "k", "02")); err != nil || string(b) != "later" {
			t.Errorf("after the %s run, the deleted version is %q: %v", run, b, err)
		}
		all, deleted, err := readSavedList(t, filepath.Join(dir, AuxDirName, ListFileName))
		if err != nil || len(all) != 1 || all[0].Version != "01" || !all[0].Newest || all[0].File != "b/k" || len(deleted) != 1 {
			t.Errorf("after the %s run, the list has %+v and %+v: %v", run, all, deleted, err)
		}
	}

	// A store keeps the deleted version, so the report must tell the operator to delete it.
	sent := func() string {
		listed := t.TempDir()
		withList(t, listed, func(l *versionList) {
			for _, v := range []*version{on(1, 1), on(2, 0)} {
				e := v.toEntry()
				e.State = Recovered
				if err := l.add(&e); err != nil {
					t.Fatal(err)
				}
			}
		})
		return listed
	}
	report, err := Resend(t.Context(), dir, Config{Target: &Store{}, Has: (&Store{}).Has, List: sent()})
	if err != nil || report.PreviouslyRecovered.Versions != 1 || len(report.Problems) != 1 || report.Problems[0].Version != "02" {
		t.Errorf("Resend returned %+v, %v", report, err)
	}
	dir = sent()
	for run, problems := range []int{1, 0} {
		l, err := openList(dir, listIdentity{}, failingTarget{}, (&Store{}).Has)
		if err != nil {
			t.Fatal(err)
		}
		report := runWithDeletions(t, l, &Store{}, []*version{on(1, 0)}, []*version{on(2, 0)})
		if len(report.Problems) != problems || report.IsComplete() != (problems == 0) || problems > 0 && report.Problems[0].Version != "02" {
			t.Errorf("run %d to a store: %+v", run+2, report)
		}
	}
}

// A replaced null version is already superseded by the newer one, even if that is recovered in the
// same run.
func TestReplacedNullVersionIsNotWithdrawn(t *testing.T) {
	at := func(seconds int64) *version {
		m := &metapb.Manifest{VersionId: []byte{byte(seconds)}, NullVersion: true, ModifiedMs: seconds * 1000}
		return &version{bucket: &metapb.Bucket{Name: "b"}, key: "k", manifest: m, newest: true}
	}
	for first, came := range [][]*version{{at(10), at(20)}, {at(10)}} {
		add := func(l *versionList, all []*version) {
			for _, v := range all {
				e := v.toEntry()
				e.State = Recovered
				if err := l.add(&e); err != nil {
					t.Fatal(err)
				}
			}
		}
		dir := t.TempDir()
		withList(t, dir, func(l *versionList) { add(l, came) })
		l, err := openList(dir, listIdentity{}, failingTarget{}, alwaysExists)
		if err != nil {
			t.Fatal(err)
		}
		live := []*version{at(20)}
		if first == 1 { // the newer version is recovered in this run
			add(l, live)
			live = nil
		}
		if report := runWithDeletions(t, l, &Store{}, live, []*version{at(10)}); !report.IsComplete() {
			t.Errorf("%d: %+v", first, report)
		}
	}
}
