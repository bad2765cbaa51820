package object

import (
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func (s *testStore) setVersioning(v metapb.Versioning) {
	s.t.Helper()
	_, err := s.UpdateBucket(s.t.Context(), "b", BucketChange{Versioning: &v})
	must(s.t, err)
}

// listAllVersions lists all versions in the bucket in pages of the given size. If remove is set, it
// deletes the versions on each page before fetching the next.
func (s *testStore) listAllVersions(limit int, remove bool) (all []string) {
	s.t.Helper()
	r := ListVersionsRequest{Bucket: "b", Limit: limit}
	for {
		page, err := s.ListVersions(s.t.Context(), r)
		must(s.t, err)
		for _, v := range page.Entries {
			name := v.Key + ":" + v.VersionID
			if v.Latest {
				name += ":latest"
			}
			if v.DeleteMarker {
				name += ":marker"
			}
			all = append(all, name)
			if remove {
				_, err := s.Delete(s.t.Context(), DeleteRequest{Bucket: "b", Key: v.Key, VersionID: v.VersionID})
				must(s.t, err)
			}
		}
		if !page.More {
			return all
		}
		r.KeyAfter, r.VersionAfter = page.Entries[len(page.Entries)-1].Key, page.NextVersion
	}
}

func TestGetListAndDeleteByVersionID(t *testing.T) {
	s := newStore(t)
	if r := s.put("k", []byte("null"), nil); r.VersionID != "" {
		t.Errorf("a version ID %q without versioning", r.VersionID)
	}
	s.setVersioning(metapb.Versioning_ENABLED)
	one, two := s.put("k", []byte("one"), nil), s.put("k", []byte("two"), nil)
	sealed := s.put("l", []byte("sealed"), newCustomerKey(t, 7))
	gone, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k"})
	must(t, err)
	if !gone.DeleteMarker || len(gone.VersionID) != 32 || len(one.VersionID) != 32 || one.VersionID == two.VersionID {
		t.Fatalf("%+v %+v %+v", gone, one, two)
	}
	want := []string{"k:" + gone.VersionID + ":latest:marker", "k:" + two.VersionID, "k:" + one.VersionID, "k:null", "l:" + sealed.VersionID + ":latest"}
	for limit := 1; limit <= 6; limit++ {
		if got := s.listAllVersions(limit, false); !slices.Equal(got, want) {
			t.Errorf("in pages of %d:\n%q, want\n%q", limit, got, want)
		}
	}
	for version, body := range map[string]string{one.VersionID: "one", two.VersionID: "two", "null": "null"} {
		if got, r, err := s.get(GetRequest{Key: "k", VersionID: version}); err != nil || string(got) != body || r.VersionID != version {
			t.Errorf("version %s: %q, %v", version, got, err)
		}
	}
	r, err := s.Get(t.Context(), GetRequest{Bucket: "b", Key: "k"})
	wantKind(t, err, kind.NoSuchKey)
	if r == nil || !r.DeleteMarker || r.VersionID != gone.VersionID {
		t.Errorf("the delete marker was not returned: %+v", r)
	}
	r, err = s.Head(t.Context(), GetRequest{Bucket: "b", Key: "k", VersionID: gone.VersionID})
	wantKind(t, err, kind.MethodNotAllowed)
	if r == nil || !r.DeleteMarker {
		t.Errorf("the delete marker was not returned: %+v", r)
	}
	// A plain version ID also works as a marker, and pagination continues after the marker's
	// version is deleted.
	page, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", KeyAfter: "k", VersionAfter: two.VersionID, Limit: 1})
	if err != nil || page.Entries[0].VersionID != one.VersionID {
		t.Errorf("after %s: %+v %v", two.VersionID, page, err)
	}
	if got := s.listAllVersions(1, true); len(got) != len(want) {
		t.Errorf("listing while deleting: %q", got)
	}
	if got := s.listAllVersions(10, false); len(got) != 0 {
		t.Errorf("remaining versions: %q", got)
	}
	must(t, s.DeleteBucket(t.Context(), "b"))
}

func TestSuspendedVersioningReplacesOnlyNullVersion(t *testing.T) {
	s := newStore(t)
	s.setVersioning(metapb.Versioning_ENABLED)
	one := s.put("k", []byte("one"), nil)
	s.setVersioning(metapb.Versioning_SUSPENDED)
	s.put("k", []byte("two"), nil)
	s.put("k", s.randomBytes(100_000), nil)
	copied, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "k"}, Bucket: "b", Key: "copy"})
	if err != nil || copied.VersionID != "null" {
		t.Errorf("a copy is version %q, %v", copied.VersionID, err)
	}
	page, err := s.List(t.Context(), ListRequest{Bucket: "b", Prefix: "copy", Limit: 1})
	if err != nil || len(page.Entries) != 1 || page.Entries[0].Modified.Nanosecond() != 0 {
		t.Errorf("the listing has fractional seconds, unlike HEAD: %+v, %v", page, err)
	}
	_, err = s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "copy", VersionID: "null"})
	must(t, err)
	_, err = s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k"})
	must(t, err)
	if got, want := s.listAllVersions(10, false), []string{"k:null:latest:marker", "k:" + one.VersionID}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	wantKind(t, s.DeleteBucket(t.Context(), "b"), kind.BucketNotEmpty)
	_, err = s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k", VersionID: "null"})
	must(t, err)
	if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || string(got) != "one" {
		t.Errorf("%q %v", got, err)
	}
}

func TestLocksTagsAndACLsArePerVersion(t *testing.T) {
	s := newStore(t)
	must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "l", Owner: "root", ObjectLock: true, Documents: map[string][]byte{"cors": []byte("x")}}))
	b, err := s.HeadBucket(t.Context(), "l")
	if err != nil || !b.ObjectLock || b.Versioning != metapb.Versioning_ENABLED || string(b.Documents["cors"]) != "x" {
		t.Fatalf("%+v %v", b, err)
	}
	put := PutRequest{Bucket: "l", Key: "k", Body: strings.NewReader("body"), Size: 4}
	put.Retention, put.Owner, put.ACL = &Retention{Mode: metapb.Retention_GOVERNANCE, Until: time.Now().Add(time.Hour)}, "alt", []byte("acl")
	r, err := s.Put(t.Context(), put)
	must(t, err)
	del := DeleteRequest{Bucket: "l", Key: "k", VersionID: r.VersionID}
	_, err = s.Delete(t.Context(), del)
	wantKind(t, err, kind.AccessDenied)
	tags, hold := "a=1", true
	i, err := s.Update(t.Context(), UpdateRequest{Bucket: "l", Key: "k", VersionID: r.VersionID, Tags: &tags, LegalHold: &hold})
	if err != nil || i.Tags != tags || !i.LegalHold || i.HoldReleased || i.Owner != "alt" || string(i.ACL) != "acl" || i.Retention == nil {
		t.Fatalf("%+v %v", i, err)
	}
	del.BypassGovernance = true
	_, err = s.Delete(t.Context(), del)
	wantKind(t, err, kind.AccessDenied)
	hold = false
	_, err = s.Update(t.Context(), UpdateRequest{Bucket: "l", Key: "k", LegalHold: &hold})
	must(t, err)
	if i, err := s.Stat(t.Context(), "l", "k", ""); err != nil || i.LegalHold || !i.HoldReleased || i.Tags != tags {
		t.Errorf("%+v %v", i, err)
	}
	_, err = s.Delete(t.Context(), del)
	must(t, err)
	_, err = s.Stat(t.Context(), "l", "k", "")
	wantKind(t, err, kind.NoSuchKey)
	_, err = s.UpdateBucket(t.Context(), "l", BucketChange{Versioning: metapb.Versioning_SUSPENDED.Enum()})
	wantKind(t, err, kind.InvalidBucketState)
}

// TestNewVersionKeepsHoldReleased checks that Put and multipart uploads both store the HoldReleased
// flag.
func TestNewVersionKeepsHoldReleased(t *testing.T) {
	s := newStore(t)
	declined := Attributes{Protection: Protection{HoldReleased: true}}
	_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "put", Body: strings.NewReader("x"), Size: 1, Attributes: declined})
	must(t, err)
	u, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: "parts", Attributes: declined})
	must(t, err)
	part := s.mustUploadPart("parts", u.UploadID, 1, []byte("x"), nil)
	_, err = s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "parts", UploadID: u.UploadID, Parts: []CompletePart{part}})
	must(t, err)
	for _, key := range []string{"put", "parts"} {
		if i, err := s.Stat(t.Context(), "b", key, ""); err != nil || !i.HoldReleased {
			t.Errorf("%s: %+v, %v", key, i.Protection, err)
		}
	}
}

// TestUpdateByIdentityAffectsOnlyThatVersion checks that a change addressed by Identity works on a
// null version and never applies to a version that replaced it.
func TestUpdateByIdentityAffectsOnlyThatVersion(t *testing.T) {
	for _, v := range []metapb.Versioning{metapb.Versioning_UNVERSIONED, metapb.Versioning_SUSPENDED, metapb.Versioning_ENABLED} {
		s := newStore(t)
		s.put("k", []byte("first"), nil)
		if v != metapb.Versioning_UNVERSIONED {
			s.setVersioning(v)
		}
		tag := func(identity id.Version) error {
			tags := "a=1"
			_, err := s.Update(t.Context(), UpdateRequest{Bucket: "b", Key: "k", VersionID: identity.String(), Tags: &tags})
			return err
		}
		first, err := s.Stat(t.Context(), "b", "k", "")
		must(t, err)
		must(t, tag(first.Identity))
		s.put("k", []byte("second"), nil)
		if err := tag(first.Identity); v != metapb.Versioning_ENABLED && !kind.Is(err, kind.NoSuchVersion) || v == metapb.Versioning_ENABLED && err != nil {
			t.Errorf("%s: tags of the first object: %v", v, err)
		}
		second, err := s.Stat(t.Context(), "b", "k", "")
		if err != nil || second.Tags != "" {
			t.Errorf("%s: the second object has the tags %q: %v", v, second.Tags, err)
		}
		_, err = s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k", Condition: Condition{IfIdentity: first.Identity}})
		wantKind(t, err, kind.Conflict)
		_, err = s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k", Condition: Condition{IfIdentity: second.Identity}})
		must(t, err)
	}
}
