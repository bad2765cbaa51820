//go:build integration

package rescue

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/proto/metapb"
	"holdfast/rescue/history"
)

// badRecord is a store with a version whose record is damaged.
type badRecord struct{}

func (badRecord) Get([]byte) ([]byte, error) { return nil, nil }

func (badRecord) Walk(_ []byte, visit func(key, value []byte) error) error {
	return visit([]byte("v0123456789abcdefkey\x00\x0112345678"), []byte("no record"))
}

// TestDamagedVersionMakesItsGroupUnsure: a version that cannot be read is in no list, so the report has to say that some are missing.
func TestDamagedVersionMakesItsGroupUnsure(t *testing.T) {
	m := &metadata{groups: []*group{{number: 7, latest: history.NewGroup(7, badRecord{})}, {number: 8, latest: history.NewGroup(8, nil)}}}
	if err := m.each(false, func([]*version, bool) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if m.doubt(); !slices.Equal(m.unsure, []uint32{7}) {
		t.Errorf("damaged groups: %v", m.unsure)
	}
}

// TestMinorityIsNotWhole: the last changes were acknowledged by two drives of three. One may lack them.
func TestMinorityIsNotWhole(t *testing.T) {
	_, cfg := open(t, filepath.Join(releasedSets, "0.2.0", "cluster"))
	all := cfg.Drives
	for given, few := range map[int]bool{1: true, 2: false, 3: false} {
		cfg.Drives = all[:given]
		report, err := Run(t.Context(), cfg)
		if err != nil || (len(report.Few) > 0) != few || few && report.Whole() {
			t.Errorf("%d of %d drives: %v, %+v", given, len(all), err, report)
		}
	}
}

// TestVersionsOfReplicasAreMerged: versions that only an older replica has keep their place. Else they would end up above newer ones in a store.
func TestVersionsOfReplicasAreMerged(t *testing.T) {
	list := func(text string) (all []*metapb.Manifest) { // each an ID of two characters and a time; "n" begins a null version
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
		{"d14 a19", "c13 a19", "d14 c13 a19"}, // a clock was wrong
		{"n24 b12", "b12 n11", "n24 b12"},
	} {
		var got []string
		for _, v := range merge(list(c[0]), list(c[1])) {
			got = append(got, string(v.VersionId)+string(rune('0'+v.ModifiedMs)))
		}
		if strings.Join(got, " ") != c[2] {
			t.Errorf("%q and %q give %q", c[0], c[1], got)
		}
	}
}
