package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// site is one of two clusters that replicate a key to each other.
type site struct {
	s      *MapStore
	index  uint64
	unsent []*metapb.Command // changes that the other site has not received yet
}

func (s *site) apply(t *rapid.T, cmd *metapb.Command) {
	t.Helper()
	s.index++
	res, err := Apply(s.s, 1, s.index, cmd)
	if err != nil || res.Kind != 0 {
		t.Fatalf("%v: %v, %v", cmd, res, err)
	}
}

// history lists the versions of the key, newest first.
func (s *site) history(t *rapid.T) (all []string) {
	t.Helper()
	a, err := Answer(s.s, 1, &metapb.Query{Bucket: testBucket, Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{Limit: 1000}}})
	if err != nil {
		t.Fatal(err)
	}
	for i, e := range a.Entries {
		if e.Latest != (i == 0) {
			t.Fatalf("version %d of %d has the wrong Latest flag", i, len(a.Entries))
		}
		all = append(all, string(e.Current.VersionId)+e.Current.Etag)
		// A page can start after any version.
		rest, err := Answer(s.s, 1, &metapb.Query{Bucket: testBucket, Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{KeyAfter: "k", SequenceAfter: e.Current.Sequence, Limit: 1000}}})
		if err != nil || len(rest.Entries) != len(a.Entries)-i-1 || slices.ContainsFunc(rest.Entries, func(e *metapb.Entry) bool { return e.Latest }) {
			t.Fatalf("after version %d of %d: %v, %v", i, len(a.Entries), rest, err)
		}
	}
	return all
}

// Two clusters write to the same key and receive each other's versions late but in order. They must
// end up with the same version order, regardless of clock skew.
func TestSitesAgreeOnOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sites := []*site{{s: NewMapStore()}, {s: NewMapStore()}}
		n := byte(0)
		for range rapid.IntRange(2, 40).Draw(t, "steps") {
			at := rapid.IntRange(0, 1).Draw(t, "site")
			here, there := sites[at], sites[1-at]
			clock := int64(1000 + rapid.IntRange(0, 5).Draw(t, "clock"))
			version := append(bytes.Repeat([]byte{byte(rapid.IntRange(0, 3).Draw(t, "id"))}, 15), n)
			here.index += uint64(rapid.SampledFrom([]int{0, 0, 1, 7}).Draw(t, "other commands"))
			switch rapid.IntRange(0, 3).Draw(t, "what") {
			case 0, 1:
				n++
				parts := []*metapb.Part{{Number: 1, Size: 1, Inline: []byte("x"), StreamId: version, Etag: "e"}}
				cmd := &metapb.Command{NowMs: clock, Bucket: testBucket, Key: "k", Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
					Versioning: metapb.Versioning_ENABLED, Order: metapb.Order_AFTER, Manifest: &metapb.Manifest{VersionId: version, Size: 1, Etag: string('a' + n), Parts: parts}}}}
				here.apply(t, cmd)
				here.unsent = append(here.unsent, cmd)
			case 2:
				n++
				cmd := &metapb.Command{NowMs: clock, Bucket: testBucket, Key: "k", Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{
					Versioning: metapb.Versioning_ENABLED, Order: metapb.Order_AFTER, MarkerId: version}}}
				here.apply(t, cmd)
				here.unsent = append(here.unsent, cmd)
			case 3:
				there.receive(t, here, rapid.IntRange(0, 3).Draw(t, "sent"))
			}
			decodeStore(t, here.s).check(t)
		}
		for at, here := range sites {
			sites[1-at].receive(t, here, len(here.unsent))
		}
		a, b := sites[0].history(t), sites[1].history(t)
		if !slices.Equal(a, b) {
			t.Fatalf("one has %q, the other %q", a, b)
		}
		for _, c := range sites {
			decodeStore(t, c.s).check(t)
		}
	})
}

// receive applies the next n changes from the other site, with the timestamps assigned there.
func (s *site) receive(t *rapid.T, from *site, n int) {
	t.Helper()
	for ; n > 0 && len(from.unsent) > 0; n-- {
		cmd := from.unsent[0]
		from.unsent = from.unsent[1:]
		version := cmd.GetDeleteVersion().GetMarkerId()
		if p := cmd.GetPutVersion(); p != nil {
			version = p.Manifest.VersionId
		}
		a, err := Answer(from.s, 1, &metapb.Query{Bucket: testBucket, Key: "k", Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{VersionId: version}}})
		if err != nil || a.Kind != 0 {
			t.Fatal(a, err)
		}
		replica := &metapb.Command{NowMs: a.Manifest.ModifiedMs, Bucket: testBucket, Key: "k"}
		if p := cmd.GetPutVersion(); p != nil {
			replica.Op = &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Versioning: p.Versioning, Order: metapb.Order_TIME, Manifest: p.Manifest}}
		} else {
			replica.Op = &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{Versioning: metapb.Versioning_ENABLED, Order: metapb.Order_TIME, MarkerId: version}}
		}
		s.apply(t, replica)
	}
}

// A replicated version that arrives late can get the same sequence as the latest version of another
// key. A page that starts at that other key must not confuse the two.
func TestListVersionsWithSequenceSharedByTwoKeys(t *testing.T) {
	s, index := NewMapStore(), uint64(0)
	put := func(key string, ms int64, order metapb.Order) {
		t.Helper()
		index++
		version := binary.BigEndian.AppendUint64(make([]byte, 8), index)
		res, err := Apply(s, 1, index, &metapb.Command{NowMs: ms, Bucket: testBucket, Key: key, Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
			Versioning: metapb.Versioning_ENABLED, Order: order, Manifest: &metapb.Manifest{VersionId: version, Etag: "e"}}}})
		if err != nil || res.Kind != 0 {
			t.Fatal(res, err)
		}
	}
	put("b", 1000, metapb.Order_AFTER)
	put("a", 1000, metapb.Order_AFTER)
	put("b", 3000, metapb.Order_AFTER)
	put("b", 2000, metapb.Order_TIME)
	a, err := Answer(s, 1, &metapb.Query{Bucket: testBucket, Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{KeyAfter: "a", SequenceAfter: 2, Limit: 10}}})
	if err != nil || len(a.Entries) != 3 || a.Entries[1].Current.Sequence != 2 {
		t.Fatal(a, err)
	}
	for i, e := range a.Entries {
		if e.Latest != (i == 0) {
			t.Errorf("version %d of 3 is the latest: %t", i+1, e.Latest)
		}
	}
}

// Inserting a version below many consecutive sequences takes several commands. Each shifts some of
// the versions and returns Unavailable until the insert succeeds.
func TestReplicatedInsertShiftsVersionsIncrementally(t *testing.T) {
	s, index := &meteredStore{MapStore: NewMapStore()}, uint64(0)
	put := func(n int, ms int64, order metapb.Order) kind.Kind {
		t.Helper()
		index++
		s.entries, s.bytes = 0, 0
		version := binary.BigEndian.AppendUint64(make([]byte, 8), uint64(n))
		res, err := Apply(s, 1, index, &metapb.Command{NowMs: ms, Bucket: testBucket, Key: "k", Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
			Versioning: metapb.Versioning_ENABLED, Order: order, Manifest: &metapb.Manifest{VersionId: version, Etag: strconv.Itoa(n), Size: 8000,
				Parts: []*metapb.Part{{Number: 1, Size: 8000, Inline: make([]byte, 8000), StreamId: version, Etag: "e"}}}}}})
		if err != nil {
			t.Fatal(err)
		}
		return kind.Kind(res.Kind)
	}
	const versions = 600
	for n := range versions {
		put(n+1, int64(1000+n), metapb.Order_AFTER)
	}
	tries, most := 1, 0
	for ; put(0, 1000, metapb.Order_TIME) == kind.Unavailable; tries++ {
		most = max(most, s.bytes)
	}
	if tries < 4 || tries > 8 || most > badgerMaxBytes || s.entries > badgerMaxCount {
		t.Errorf("it took %d commands with up to %d bytes", tries, most)
	}
	decodeStore(t, s.MapStore).check(t)
	a, err := Answer(s, 1, &metapb.Query{Bucket: testBucket, Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{Limit: 5000}}})
	if err != nil || len(a.Entries) != versions+1 {
		t.Fatalf("%d versions, %v", len(a.Entries), err)
	}
	for i, e := range a.Entries {
		if want := strconv.Itoa(len(a.Entries) - 1 - i); e.Current.Etag != want {
			t.Fatalf("version %d from the top is %s, want %s", i, e.Current.Etag, want)
		}
	}
}
