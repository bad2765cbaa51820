package object

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"reflect"
	"slices"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node/client"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// driveOrigin is a DriveOrigins source with one multipart version of the key "k".
type driveOrigin struct {
	s        *testStore
	adoption *Adoption
	remote   RemoteObject
	body     []byte
	full     bool // there is no space for a conversion
	// onFetch and onRead, if set, run before a fetch and in the middle of a read.
	onFetch, onRead func() error
}

// newDriveOrigin stores a stub whose parts are small, have gaps and have a composite checksum.
func newDriveOrigin(s *testStore, spec encryptionSpec) *driveOrigin {
	a := newTestAdoption(1, nil)
	a.Parts, a.Multipart, a.VerifyETag, a.ETag, a.SSE, a.Customer = nil, true, false, "e-3", spec.sse, spec.customer
	o := &driveOrigin{s: s, adoption: a, remote: RemoteObject{Multipart: true, SSE: spec.sse}}
	composite := sha256.New()
	for i, size := range []int{100_000, 16, 70_000} {
		body := s.randomBytes(size)
		sum := sha256.Sum256(body)
		composite.Write(sum[:])
		o.body, a.Parts = append(o.body, body...), append(a.Parts, newAdoptedPart(2+3*i, body))
		o.remote.Parts = append(o.remote.Parts, RemotePart{Number: 2 + 3*i, Size: int64(size), Checksum: sum[:]})
	}
	a.Size, a.Modified = int64(len(o.body)), time.Now().Add(-time.Hour)
	a.Checksum = &ChecksumValue{Algorithm: metapb.Checksum_SHA256, Type: metapb.Checksum_COMPOSITE, Value: base64.StdEncoding.EncodeToString(composite.Sum(nil)) + "-3"}
	o.remote.Checksum, o.remote.Read = a.Checksum, o.read
	stub := *a
	stub.Origin = &metapb.Origin{Source: "minio", Customer: spec.customer != nil}
	s.SetOrigins(o)
	must(s.t, s.AdoptStub(s.t.Context(), &stub))
	return o
}

func (*driveOrigin) ReadsDrives(context.Context, string) (bool, error) { return true, nil }

func (o *driveOrigin) Fetch(ctx context.Context, _ *RemoteVersion, key *seal.CustomerKey, requireLocal bool) (*RemoteObject, error) {
	switch {
	case o.onFetch != nil:
		return nil, o.onFetch()
	case key != nil && !key.Equal(o.adoption.Customer):
		return nil, seal.ErrWrongKey()
	case requireLocal && o.full:
		return nil, kind.New(kind.Full, "no space")
	case requireLocal:
		return nil, o.s.FillData(ctx, o.adoption)
	}
	return &o.remote, nil
}

func (o *driveOrigin) read(_ context.Context, off, n int64, w io.Writer) error {
	if o.onRead != nil {
		w.Write(o.body[off : off+n/2])
		return o.onRead()
	}
	_, err := w.Write(o.body[off : off+n])
	return err
}

func (o *driveOrigin) convert() { must(o.s.t, o.s.Convert(o.s.t.Context(), "b", "k", "")) }

func (o *driveOrigin) wantConverted(want bool) {
	o.s.t.Helper()
	if got := o.s.manifest("k").Origin == nil; got != want {
		o.s.t.Fatalf("converted: %v, want %v", got, want)
	}
}

func forEachStubEncryption(t *testing.T, test func(*testing.T, *testStore, *driveOrigin)) {
	for name, spec := range map[string]encryptionSpec{"plain": {}, "SSE-C": {customer: newCustomerKey(t, 1)}, "SSE-S3": {sse: seal.SSE{Method: seal.SSES3}}} {
		t.Run(name, func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) {
				s := newStore(t)
				s.enableKMS()
				s.enableVersioning()
				test(t, s, newDriveOrigin(s, spec))
			})
		})
	}
}

func TestStubReadsMatchConvertedVersion(t *testing.T) {
	forEachStubEncryption(t, func(t *testing.T, s *testStore, o *driveOrigin) {
		observe := func() (facts []string) {
			for _, r := range []GetRequest{{WithParts: true}, {PartNumber: 1}, {PartNumber: 5}, {PartNumber: 8}, {Range: &Range{First: 99_990, Last: 100_100}}} {
				r.Key, r.Customer = "k", o.adoption.Customer
				body, rd, err := s.get(r)
				if r.PartNumber == 1 {
					wantKind(t, err, kind.InvalidPartNumber)
					continue
				}
				must(t, err)
				facts = append(facts, fmt.Sprint(sha256.Sum256(body), rd.First, rd.Parts, rd.Checksum, rd.SSE, rd.Sealed, rd.ETag, rd.ExactModified, rd.Metadata))
				for _, p := range rd.PartList {
					facts = append(facts, fmt.Sprint(p.Number, p.Size, p.Checksum))
				}
			}
			source := CopySource{Bucket: "b", Key: "k", Customer: o.adoption.Customer}
			copied, err := s.Copy(t.Context(), CopyRequest{Source: source, Bucket: "b", Key: "copy"})
			must(t, err)
			source.Range = &Range{First: 5, Last: 120_000}
			part, err := s.CopyPart(t.Context(), PartCopyRequest{Source: source, Bucket: "b", Key: "u", UploadID: s.startUpload("u").UploadID, Number: 1})
			must(t, err)
			info, err := s.Stat(t.Context(), "b", "k", "")
			must(t, err)
			must(t, s.ResolveEncryption(t.Context(), &info))
			return append(facts, fmt.Sprint(copied.ETag, copied.Checksum, part.ETag, info.SSE))
		}
		before := observe()
		o.wantConverted(false)
		o.convert()
		o.wantConverted(true)
		if after := observe(); !slices.Equal(before, after) {
			t.Errorf("before: %q\nafter:  %q", before, after)
		}
	})
}

func TestStubReadSurvivesPurge(t *testing.T) {
	for _, midRead := range []bool{false, true} {
		forEachStubEncryption(t, func(t *testing.T, s *testStore, o *driveOrigin) {
			hook := &o.onFetch
			if midRead {
				hook = &o.onRead
			}
			r := GetRequest{Key: "k", Customer: o.adoption.Customer, Range: &Range{First: 7, Last: -1}}
			*hook = func() error { return fs.ErrNotExist }
			if _, _, err := s.get(r); err == nil {
				t.Fatal("read a version that has neither files nor a local copy")
			}
			*hook = func() error {
				must(t, s.FillData(t.Context(), o.adoption))
				return fs.ErrNotExist
			}
			if got, _, err := s.get(r); err != nil || !bytes.Equal(got, o.body[7:]) {
				t.Errorf("%d bytes, %v", len(got), err)
			}
		})
	}
}

func TestStubSelfCopyKeepsETag(t *testing.T) {
	forEachStubEncryption(t, func(t *testing.T, s *testStore, o *driveOrigin) {
		a := o.adoption
		res, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "k", Customer: a.Customer}, Bucket: "b", Key: "k", Replace: true, Customer: a.Customer, SSE: a.SSE})
		if err != nil || res.ETag != a.ETag {
			t.Errorf("ETag %q, %v", res.ETag, err)
		}
	})
}

func TestStubSelfCopyWithoutSpaceToConvert(t *testing.T) {
	s := newStore(t)
	newDriveOrigin(s, encryptionSpec{}).full = true
	_, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "k"}, Bucket: "b", Key: "k", Replace: true})
	must(t, err)
}

func TestStubKeyIsTestedAndRotated(t *testing.T) {
	s, oldKey, newKey := newStore(t), newCustomerKey(t, 1), newCustomerKey(t, 2)
	o := newDriveOrigin(s, encryptionSpec{customer: oldKey})
	r := KeyUsageRequest{Bucket: "b", Limit: 10, Key: newKey, SourceKey: oldKey}
	o.onFetch = func() error { return fs.ErrNotExist }
	if page, err := s.ListKeyUsage(t.Context(), r); err != nil || page.Uses[0].Untested == "" {
		t.Errorf("without the files: %+v, %v", page.Uses, err)
	}
	o.onFetch = nil
	page, err := s.ListKeyUsage(t.Context(), r)
	must(t, err)
	if u := page.Uses[0]; u.Untested != "" || u.OpensWithKey || !u.OpensWithSourceKey {
		t.Errorf("%+v", u)
	}
	wantKind(t, s.rewrap(RewrapRequest{Key: "k", OldKey: newCustomerKey(t, 3), NewKey: newKey}), kind.SSECWrongKey)
	o.full = true
	wantKind(t, s.rewrap(RewrapRequest{Key: "k", OldKey: oldKey, NewKey: newKey}), kind.InvalidRequest)
	o.full = false
	o.wantConverted(false)
	must(t, s.rewrap(RewrapRequest{Key: "k", OldKey: oldKey, NewKey: newKey}))
	if got, _, err := s.get(GetRequest{Key: "k", Customer: newKey}); err != nil || !bytes.Equal(got, o.body) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestStubConversionIsInvisibleOverQuota(t *testing.T) {
	s := newStore(t)
	o := newDriveOrigin(s, encryptionSpec{})
	for range 10 { // more than a group returns at a time
		s.startInternalUpload("k", AdoptionInitiator, 1)
	}
	visible := s.startUpload("k")
	must(t, s.SetQuota(t.Context(), "b", 10))
	_, err := s.Update(t.Context(), UpdateRequest{Bucket: "b", Key: "k", Tags: new("c=d")})
	must(t, err)
	o.convert()
	if m := s.manifest("k"); m.Origin != nil || m.Tags != "c=d" {
		t.Errorf("origin %v, tags %q", m.Origin, m.Tags)
	}
	r := ListUploadsRequest{Bucket: "b", Limit: 1, HideImports: true}
	if page, err := s.ListUploads(t.Context(), r); err != nil || page.More || len(page.Entries) != 1 || page.Entries[0].UploadID != visible.UploadID {
		t.Errorf("%+v, %v", page, err)
	}
	s.cfg.Now = func() time.Time { return time.Now().Add(maxHiddenUploadAge) }
	if page, err := s.ListUploads(t.Context(), r); err != nil || !page.More {
		t.Errorf("abandoned uploads: %+v, %v", page, err)
	}
}

func TestAdoptStubKeepsHistory(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	at := time.UnixMilli(1_600_000_000_123).UTC()
	expired := Protection{Retention: &Retention{Mode: metapb.Retention_COMPLIANCE, Until: at}}
	history := []Adoption{{ID: id.Version{5}, DeleteMarker: true}, {ID: id.Version{9}, Attributes: Attributes{Protection: expired}}, {ID: id.Version{1}, Null: true}, {ID: id.Version{7}, DeleteMarker: true}, {ID: id.Version{2}}}
	for range 2 { // the second pass is a resumed scan
		var after id.Version
		for _, a := range history {
			a.Bucket, a.Key, a.Modified, a.After, a.Origin = "b", "k", at, after, &metapb.Origin{Source: "minio"}
			must(t, s.AdoptStub(t.Context(), &a))
			after = a.ID
		}
	}
	r := ListVersionsRequest{Bucket: "b", Limit: 1}
	for i, a := range slices.Backward(history) {
		page, err := s.ListVersions(t.Context(), r)
		must(t, err)
		r.KeyAfter, r.VersionAfter = "k", fmt.Sprintf("%02x000000-0000-0000-0000-000000000000", a.ID[0])
		info, _ := s.Stat(t.Context(), "b", "k", r.VersionAfter)
		if v := page.Entries[0]; v.Identity != a.ID || (v.VersionID == "null") != a.Null || page.More != (i > 0) || !info.ExactModified.Equal(at) || !reflect.DeepEqual(info.Protection, a.Protection) {
			t.Errorf("version %d: %+v, %+v", i, v, info)
		}
	}
}

func TestLostScanCountsStubs(t *testing.T) {
	s := newStore(t)
	newDriveOrigin(s, encryptionSpec{})
	at, err := s.resolveTarget(t.Context(), "b", "k")
	must(t, err)
	page, err := s.FindLostVersions(t.Context(), "b", &LostCursor{Bucket: "b", Group: at.group}, nil, func(context.Context, uint32) (map[string]int, bool) { return nil, false })
	if err != nil || page.Unconverted != 1 {
		t.Errorf("%+v, %v", page, err)
	}
}

func (s *testStore) readBack() ([]byte, error) {
	var out bytes.Buffer
	err := s.ReadBack(s.t.Context(), "b", "k", id.Version(s.manifest("k").VersionId), func(int) io.Writer { return &out })
	return out.Bytes(), err
}

func TestReadBackRequiresAllShards(t *testing.T) {
	forEachStubEncryption(t, func(t *testing.T, s *testStore, o *driveOrigin) {
		_, err := s.readBack()
		wantKind(t, err, kind.Conflict)
		o.convert()
		got, err := s.readBack()
		if err != nil || len(got) < len(o.body) || bytes.Equal(got, o.body) != (o.adoption.Customer == nil) {
			t.Fatalf("%d bytes, %v", len(got), err)
		}
		s.cfg.Shards = newStoreWithDrives(t, client.NewDrives(s.drives[:5]...), nil, 0).cfg.Shards
		_, err = s.readBack()
		wantKind(t, err, kind.Unavailable)
	})
}

func TestReadBackDetectsCorruptParity(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.put("k", s.randomBytes(100_000), nil)
		s.corruptBlock(5, 0)
		_, err := s.readBack()
		wantKind(t, err, kind.Corrupt)
	})
}
