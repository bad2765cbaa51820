//go:build integration

package rescue

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/proto/metapb"
	"holdfast/rescue/disk"
	"holdfast/rescue/history"
)

// corruptRecords is a history.Records that holds one corrupt version record.
type corruptRecords struct{}

func (corruptRecords) Get([]byte) ([]byte, error) { return nil, nil }

func (corruptRecords) Walk(_ []byte, visit func(key, value []byte) error) error {
	return visit([]byte("v0123456789abcdefkey\x00\x0112345678"), []byte("no record"))
}

// An unreadable version cannot appear in the list, so the report must show that its group is
// incomplete.
func TestCorruptVersionMarksGroupIncomplete(t *testing.T) {
	one := sourceSet{sources: []source{{new(disk.Replica), new(disk.Replica)}}}
	m := &metadata{groups: []*group{
		{7, one, []*history.Group{history.NewGroup(7, corruptRecords{})}},
		{8, one, []*history.Group{history.NewGroup(8, nil)}},
	}}
	if err := m.forEachKey(false, func([]*version, bool) error { return nil }); err != nil {
		t.Fatal(err)
	}
	m.markCorruptGroups()
	var report Report
	if m.reportGroups(&report); !slices.Equal(report.DamagedGroups, []uint32{7}) {
		t.Errorf("damaged groups: %v", report.DamagedGroups)
	}
}

// A commit needs two of three replicas, so a single drive may lack the most recent changes.
func TestMinorityOfReplicasIsIncomplete(t *testing.T) {
	_, cfg := openReleasedSet(t, filepath.Join(releasedSets, "0.2.0", "cluster"))
	all := cfg.Drives
	for given, few := range map[int]bool{1: true, 2: false, 3: false} {
		cfg.Drives = all[:given]
		report, err := Run(t.Context(), cfg)
		if err != nil || (len(report.MinorityGroups) > 0) != few || few && report.IsComplete() {
			t.Errorf("%d of %d drives: %v, %+v", given, len(all), err, report)
		}
	}
}

// Versions that exist only on an older replica must keep their position. Otherwise they would
// supersede newer versions in the target store.
func TestVersionsOfReplicasAreMerged(t *testing.T) {
	// each word is a two-character ID and a timestamp; IDs starting with "n" are null versions
	list := func(text string) (all []*metapb.Manifest) {
		for _, v := range strings.Fields(text) {
			all = append(all, &metapb.Manifest{VersionId: []byte(v[:2]), ModifiedMs: int64(v[2] - '0'), NullVersion: v[0] == 'n'})
		}
		return all
	}
	for _, c := range [][3]string{
		{"d14 b12", "c13 b12 a11", "d14 c13 b12 a11"},
		{"d14", "c13 b12", "d14 c13 b12"},
		{"b12", "d14 b12", "d14 b12"},
		{"", "b12 a11", "b12 a11"},
		{"d14 a19", "c13 a19", "d14 c13 a19"}, // clock skew
		{"n24 b12", "b12 n11", "n24 b12"},
		{"b12 n11", "n24 b12", "n24 b12"}, // a damaged block hid the overwrite
	} {
		var got []string
		for _, v := range mergeVersions(list(c[0]), list(c[1])) {
			got = append(got, string(v.VersionId)+string(rune('0'+v.ModifiedMs)))
		}
		if strings.Join(got, " ") != c[2] {
			t.Errorf("%q and %q give %q", c[0], c[1], got)
		}
	}
}
