package object

import (
	"bytes"
	"context"
	"io"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// fakeOrigin is an import source that holds version data by ID.
type fakeOrigin struct {
	e       *Engine
	data    map[id.Version][]byte
	fetched int
	slow    bool // serve reads remotely instead of copying the data, where allowed
}

func (o *fakeOrigin) newAdoption(v *RemoteVersion, customer *seal.CustomerKey) *Adoption {
	body := o.data[v.ID]
	return &Adoption{Bucket: v.Bucket, Key: v.Key, ID: v.ID, ETag: v.ETag, Size: int64(len(body)), Customer: customer, Parts: []AdoptedPart{newAdoptedPart(1, body)},
		Attributes: Attributes{Metadata: map[string]string{"from": v.Origin.Version}}}
}

func (o *fakeOrigin) Fetch(ctx context.Context, v *RemoteVersion, customer *seal.CustomerKey, requireLocal bool) (*RemoteObject, error) {
	o.fetched++
	if o.slow && !requireLocal {
		return &RemoteObject{Metadata: map[string]string{"from": "there"}, Headers: map[string]string{}, Read: func(_ context.Context, off, n int64, w io.Writer) error {
			_, err := w.Write(o.data[v.ID][off : off+n])
			return err
		}}, nil
	}
	return nil, o.e.FillData(ctx, o.newAdoption(v, customer))
}

// putRemoteVersions stores versions 1 to n without their data.
func putRemoteVersions(t *testing.T, s *testStore, n byte, customer bool) *fakeOrigin {
	t.Helper()
	o := &fakeOrigin{e: s.Engine, data: map[id.Version][]byte{}}
	s.SetOrigins(o)
	var after id.Version
	for i := byte(1); i <= n; i++ {
		body := s.randomBytes(100_000 * int(i))
		a := newTestAdoption(i, body)
		a.After, a.Origin = after, &metapb.Origin{Source: "old", Version: "v", Customer: customer}
		must(t, s.Adopt(t.Context(), a))
		o.data[a.ID], after = body, a.ID
	}
	return o
}

// TestReadFetchesRemoteData checks that each version is fetched once and keeps its order, time and
// tags.
func TestReadFetchesRemoteData(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	o := putRemoteVersions(t, s, 3, false)
	before, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", Limit: 10})
	must(t, err)
	if len(before.Entries) != 3 || !before.Entries[0].Away || s.countShards() != 0 {
		t.Fatalf("%+v, with %d shards", before, s.countShards())
	}
	for range 2 {
		for v, body := range o.data {
			got, reading, err := s.get(GetRequest{Key: "k", VersionID: v.String()})
			if err != nil || !bytes.Equal(got, body) || reading.Metadata["from"] != "v" || reading.Tags != "a=b" {
				t.Errorf("version %s: %d bytes, %+v, %v", v, len(got), reading, err)
			}
		}
	}
	if o.fetched != 3 {
		t.Errorf("3 versions were fetched %d times", o.fetched)
	}
	after, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", Limit: 10})
	must(t, err)
	for i, e := range after.Entries {
		was := before.Entries[i]
		was.Away, was.ChecksumAlgorithm, was.ChecksumType = false, e.ChecksumAlgorithm, e.ChecksumType
		if e != was {
			t.Errorf("version %d was %+v and is %+v", i, was, e)
		}
	}
}

// TestReadDirectlyFromOrigin checks that range reads and copies work while the data is still in the
// other store.
func TestReadDirectlyFromOrigin(t *testing.T) {
	s := newStore(t)
	o := putRemoteVersions(t, s, 1, false)
	o.slow = true
	body := o.data[id.Version{1}]
	got, reading, err := s.get(GetRequest{Key: "k", Range: &Range{First: 10, Last: 99}})
	if err != nil || !bytes.Equal(got, body[10:100]) || reading.Metadata["from"] != "there" {
		t.Errorf("%d bytes, %+v, %v", len(got), reading, err)
	}
	for _, key := range []string{"copy", "k"} { // a copy onto itself has no local data to share
		_, err = s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "k"}, Bucket: "b", Key: key, Replace: true})
		must(t, err)
		if got, _, err = s.get(GetRequest{Key: key}); err != nil || !bytes.Equal(got, body) {
			t.Errorf("%s: %d bytes, %v", key, len(got), err)
		}
	}
}

// TestFillRejectsDeletedOrFilledVersion checks that a late FillData neither restores a deleted
// version nor leaves shards behind.
func TestFillRejectsDeletedOrFilledVersion(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	o := putRemoteVersions(t, s, 2, false)
	one, err := s.LookupRemoteVersion(t.Context(), "b", "k", id.Version{1})
	must(t, err)
	two, err := s.LookupRemoteVersion(t.Context(), "b", "k", id.Version{2})
	must(t, err)
	must(t, s.FillData(t.Context(), o.newAdoption(two, nil)))
	shards := s.countShards()
	if err := s.FillData(t.Context(), o.newAdoption(two, nil)); !kind.Is(err, kind.Conflict) {
		t.Errorf("a second time: %v", err)
	}
	_, err = s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k", VersionID: one.ID.String()})
	must(t, err)
	if err := s.FillData(t.Context(), o.newAdoption(one, nil)); !kind.Is(err, kind.NoSuchVersion) {
		t.Errorf("after the deletion: %v", err)
	}
	eventually(t, "no other shard is left", func() bool { return s.countShards() == shards })
}

// TestFetchedSSECDataKeepsCustomerKey checks that SSE-C data from the other store is stored under
// the same customer key.
func TestFetchedSSECDataKeepsCustomerKey(t *testing.T) {
	s := newStore(t)
	o := putRemoteVersions(t, s, 1, true)
	if _, _, err := s.get(GetRequest{Key: "k"}); !kind.Is(err, kind.SSECRequired) {
		t.Errorf("without a key: %v", err)
	}
	for range 2 {
		got, reading, err := s.get(GetRequest{Key: "k", Customer: newCustomerKey(t, 1)})
		if err != nil || !bytes.Equal(got, o.data[id.Version{1}]) || !reading.Sealed {
			t.Errorf("%d bytes, %+v, %v", len(got), reading, err)
		}
	}
	if _, _, err := s.get(GetRequest{Key: "k", Customer: newCustomerKey(t, 2)}); !kind.Is(err, kind.SSECWrongKey) || o.fetched != 1 {
		t.Errorf("with another key: %v, after %d fetches", err, o.fetched)
	}
}
