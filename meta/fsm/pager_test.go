package fsm

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// skipStore is a Skipper that caches each range until a key in it, or its end key, is written.
type skipStore struct {
	*MapStore
	ranges []skipRange
	steps  int
}

type skipRange struct {
	from, to []byte
	listable bool
}

func (s *skipStore) SkippableUntil(key []byte) (to []byte, listable bool) {
	for _, r := range s.ranges {
		if bytes.Compare(r.from, key) <= 0 && bytes.Compare(key, r.to) < 0 {
			return r.to, r.listable
		}
	}
	return nil, false
}

func (s *skipStore) MarkSkippable(from, to []byte, listable bool) {
	s.ranges = append(s.ranges, skipRange{bytes.Clone(from), bytes.Clone(to), listable})
}

func (s *skipStore) invalidate(key []byte) {
	kept := s.ranges[:0]
	for _, r := range s.ranges {
		if bytes.Compare(key, r.from) < 0 || bytes.Compare(key, r.to) > 0 {
			kept = append(kept, r)
		}
	}
	s.ranges = kept
}

func (s *skipStore) Set(key, value []byte) error {
	s.invalidate(key)
	return s.MapStore.Set(key, value)
}
func (s *skipStore) Delete(key []byte) error { s.invalidate(key); return s.MapStore.Delete(key) }

func (s *skipStore) Iterate(prefix []byte) Iterator {
	return &skipIterator{s.MapStore.Iterate(prefix), s}
}

type skipIterator struct {
	Iterator
	s *skipStore
}

func (i *skipIterator) Seek(key []byte) { i.s.steps++; i.Iterator.Seek(key) }
func (i *skipIterator) Next()           { i.s.steps++; i.Iterator.Next() }

// TestSkipperDoesNotChangeListings compares listings with and without a Skipper while keys are
// created, deleted and hidden by delete markers.
func TestSkipperDoesNotChangeListings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &skipStore{MapStore: NewMapStore()}
		keys, index := drawKeys(t, "keys", 10), uint64(0)
		change := func() {
			index++
			key, id := rapid.SampledFrom(keys).Draw(t, "key"), fmt.Appendf(nil, "%016d", index)
			cmd := &metapb.Command{NowMs: 5, Bucket: testBucket, Key: key}
			switch rapid.IntRange(0, 3).Draw(t, "change") {
			case 0, 1:
				cmd.Op = &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: &metapb.Manifest{VersionId: id, Etag: key}, Versioning: metapb.Versioning_ENABLED}}
			case 2:
				cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{MarkerId: id, Versioning: metapb.Versioning_ENABLED}}
			default:
				id := fmt.Appendf(nil, "%016d", rapid.Uint64Range(1, index).Draw(t, "version"))
				cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{VersionId: id, Versioning: metapb.Versioning_ENABLED}}
			}
			if r, err := Apply(s, 1, index, cmd); err != nil || r.Kind != 0 {
				t.Fatal(r, err)
			}
		}
		for range 30 {
			change()
		}
		for range 30 {
			change()
			prefix, delimiter := drawString(t, "prefix"), drawString(t, "delimiter")
			after, afterPrefix, limit := drawString(t, "after"), rapid.Bool().Draw(t, "after prefix"), uint32(rapid.IntRange(1, 8).Draw(t, "limit"))
			q := &metapb.Query{Bucket: testBucket, Op: &metapb.Query_ListObjects{ListObjects: &metapb.ListObjects{
				Prefix: prefix, Delimiter: delimiter, After: after, AfterPrefix: afterPrefix, Limit: limit}}}
			if rapid.Bool().Draw(t, "versions") {
				q.Op = &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{
					Prefix: prefix, Delimiter: delimiter, KeyAfter: after, AfterPrefix: afterPrefix, Limit: limit}}
			}
			got, err := Answer(s, 1, q)
			if err != nil {
				t.Fatal(err)
			}
			if want, err := Answer(s.MapStore, 1, q); err != nil || !proto.Equal(got, want) {
				t.Fatalf("%v:\n%v\nwithout a Skipper\n%v, %v", q, got, want, err)
			}
		}
	})
}

// The second listing must not iterate over delete markers or common prefixes.
func TestSkipperSpeedsUpRepeatedListing(t *testing.T) {
	s := &skipStore{MapStore: NewMapStore()}
	index := uint64(0)
	do := func(cmd *metapb.Command) {
		index++
		if r, err := Apply(s, 1, index, cmd); err != nil || r.Kind != 0 {
			t.Fatal(r, err)
		}
	}
	bucket := bytes.Repeat([]byte{7}, 16)
	for n := range 2000 {
		do(benchPut(fmt.Sprintf("dir%03d/%d", n%200, n), 1, []byte("x")))
		key := fmt.Sprintf("hidden/%04d", n)
		do(benchPut(key, 1, []byte("x")))
		do(&metapb.Command{Bucket: bucket, Key: key, Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{
			MarkerId: fmt.Appendf(nil, "%016d", index), Versioning: metapb.Versioning_ENABLED}}})
	}
	do(benchPut("hidden/last", 1, []byte("x")))
	for _, c := range []struct {
		q       *metapb.ListObjects
		entries int
	}{
		{&metapb.ListObjects{Prefix: "hidden/", Limit: 1}, 1},
		{&metapb.ListObjects{Prefix: "dir", Delimiter: "/", Limit: 1000}, 200},
	} {
		var steps [2]int
		for n := range steps {
			s.steps = 0
			a, err := Answer(s, 1, &metapb.Query{Bucket: bucket, Op: &metapb.Query_ListObjects{ListObjects: c.q}})
			if err != nil || len(a.Entries) != c.entries {
				t.Fatal(a, err)
			}
			steps[n] = s.steps
		}
		if steps[0] < 200 || steps[1] > 3 {
			t.Errorf("%v: %d steps, then %d", c.q, steps[0], steps[1])
		}
	}
}
