package fsm

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"holdfast/proto/metapb"
)

// checkListAfterVersion checks that listing after an existing or deleted version returns exactly
// the older versions. If the marker never existed or was replaced, its position is unknown and all
// versions of the key are expected.
func (ma *machine) checkListAfterVersion(t *rapid.T, key string, marker *modelVersion) {
	place, known := ma.m.deleted[marker.clientID(key)]
	if v := ma.m.find(key, func(v *modelVersion) bool { return v.clientID(key) == marker.clientID(key) }); v != nil {
		place, known = v.sequence, true
	}
	if !known {
		place = math.MaxUint64
	}
	var want []string
	for i, v := range ma.m.keys[key] {
		if v.sequence < place {
			want = append(want, fmt.Sprintf("%x %v", v.id, i == 0))
		}
	}
	got := ma.listVersionsAfter(t, key, marker)
	if !slices.Equal(got, want) {
		t.Fatalf("after version %q of %q:\n%q, expected\n%q", marker.clientID(key), key, got, want)
	}
}

// listVersionsAfter looks up the marker's sequence and then lists from it, as the object engine
// does.
func (ma *machine) listVersionsAfter(t *rapid.T, key string, marker *modelVersion) (got []string) {
	g := &metapb.GetVersion{NullVersion: marker.null, WithoutParts: true}
	if !marker.null {
		g.VersionId = []byte(marker.id)
	}
	a := ma.query(t, &metapb.Query{Bucket: testBucket, Key: key, Op: &metapb.Query_GetVersion{GetVersion: g}})
	place := a.GetManifest().GetSequence()
	if place == 0 {
		place = math.MaxUint64
	}
	a = ma.query(t, &metapb.Query{Bucket: testBucket, Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{
		Prefix: key, KeyAfter: key, SequenceAfter: place, Limit: maxPage}}})
	for _, e := range a.Entries {
		if e.Key == key {
			got = append(got, fmt.Sprintf("%x %v", e.Current.VersionId, e.Latest))
		}
	}
	return got
}

func TestDeletedCacheEvictsOldestFirst(t *testing.T) {
	d := &DeletedCache{}
	version := func(n uint64) []byte { return fmt.Appendf(nil, "%016d", n) }
	for n := uint64(1); n <= deletedCacheSize+10; n++ {
		d.Observe(&metapb.Command{Bucket: testBucket, Key: "k", Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{VersionId: version(n)}}},
			&metapb.Result{Manifest: &metapb.Manifest{VersionId: version(n), Sequence: n}})
	}
	if len(d.ring) != deletedCacheSize {
		t.Errorf("cache has %d entries", len(d.ring))
	}
	for n, want := range map[uint64]uint64{10: 0, 11: 11, deletedCacheSize + 10: deletedCacheSize + 10} {
		if got := d.DeletedVersion(testBucket, "k", version(n)); got != want {
			t.Errorf("version %d has sequence %d", n, got)
		}
	}
	if d.DeletedVersion(testBucket, "other", version(11)) != 0 || d.DeletedVersion(bytes.Repeat([]byte{1}, 16), "k", version(11)) != 0 {
		t.Error("cache hit for a different key or bucket")
	}
}
