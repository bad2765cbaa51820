package object

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"holdfast/bucket/customerkey"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

func (s *testStore) changeKeys(change CustomerKeyChange) {
	s.t.Helper()
	_, err := s.ChangeCustomerKeys(s.t.Context(), "b", change)
	must(s.t, err)
}

// startKeyedUpload starts an upload with one part, and returns the request that completes it.
func (s *testStore) startKeyedUpload(key string, customer *seal.CustomerKey) CompleteRequest {
	s.t.Helper()
	u, err := s.CreateUpload(s.t.Context(), CreateUploadRequest{Bucket: "b", Key: key, Customer: customer})
	must(s.t, err)
	p, err := s.PutPart(s.t.Context(), PartRequest{Bucket: "b", Key: key, UploadID: u.UploadID, Number: 1, Body: strings.NewReader("x"), Size: 1, Customer: customer})
	must(s.t, err)
	return CompleteRequest{Bucket: "b", Key: key, UploadID: u.UploadID, Parts: []CompletePart{{Number: 1, ETag: p.ETag}}}
}

// prepareKeyedWrites returns every kind of write with key. Their uploads and sources already exist.
func (s *testStore) prepareKeyedWrites(key *seal.CustomerKey) map[string]func() error {
	ctx, other := s.t.Context(), newCustomerKey(s.t, 99)
	put := func() PutRequest {
		return PutRequest{Bucket: "b", Key: "new", Body: strings.NewReader("x"), Size: 1, Customer: key}
	}
	for _, name := range []string{"source", "self", "rotated"} {
		s.put(name, []byte("x"), other)
	}
	source := func(name string) CopySource { return CopySource{Bucket: "b", Key: name, Customer: other} }
	open, withoutKey, withKey := s.startKeyedUpload("u", key), s.startKeyedUpload("u", key), s.startKeyedUpload("u", key)
	withKey.Customer = key
	onlyError := func(_ any, err error) error { return err }
	return map[string]func() error{
		"put":  func() error { return onlyError(s.Put(ctx, put())) },
		"post": func() error { return onlyError(s.PutWithTail(ctx, put(), func() ([]byte, error) { return nil, nil })) },
		"copy": func() error {
			return onlyError(s.Copy(ctx, CopyRequest{Bucket: "b", Key: "new", Source: source("source"), Customer: key}))
		},
		"copy onto itself": func() error {
			return onlyError(s.Copy(ctx, CopyRequest{Bucket: "b", Key: "self", Source: source("self"), Customer: key}))
		},
		"create upload": func() error {
			return onlyError(s.CreateUpload(ctx, CreateUploadRequest{Bucket: "b", Key: "u", Customer: key}))
		},
		"part": func() error {
			return onlyError(s.PutPart(ctx, PartRequest{Bucket: "b", Key: "u", UploadID: open.UploadID, Number: 2, Body: strings.NewReader("x"), Size: 1, Customer: key}))
		},
		"part copy": func() error {
			return onlyError(s.CopyPart(ctx, PartCopyRequest{Bucket: "b", Key: "u", UploadID: open.UploadID, Number: 3, Source: source("source"), Customer: key}))
		},
		"complete":          func() error { return onlyError(s.CompleteUpload(ctx, withoutKey)) },
		"complete with key": func() error { return onlyError(s.CompleteUpload(ctx, withKey)) },
		"rotate":            func() error { return s.rewrap(RewrapRequest{Key: "rotated", OldKey: other, NewKey: key}) },
	}
}

func TestRegisteredKeysApplyToEveryWrite(t *testing.T) {
	enforce := true
	for name, c := range map[string]struct {
		key    byte // 1 is registered
		change CustomerKeyChange
		denied bool
	}{
		"registered and enforced":   {1, CustomerKeyChange{Enforce: &enforce}, false},
		"unknown and enforced":      {2, CustomerKeyChange{Enforce: &enforce}, true},
		"retired":                   {1, CustomerKeyChange{Name: "one", Retire: true}, true},
		"unknown, but not enforced": {2, CustomerKeyChange{Name: "one", Retire: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, key := newStore(t), newCustomerKey(t, c.key)
			s.changeKeys(CustomerKeyChange{Name: "one", Register: newCustomerKey(t, 1)})
			s.put("existing", []byte("x"), key)
			writes := s.prepareKeyedWrites(key)
			s.changeKeys(c.change)
			for write, run := range writes {
				if err := run(); c.denied && !kind.Is(err, kind.AccessDenied) || !c.denied && err != nil {
					t.Errorf("%s: %v", write, err)
				}
			}
			_, _, err := s.get(GetRequest{Key: "existing", Customer: key})
			must(t, err)
		})
	}
}

// hookReader calls before, and then returns EOF.
type hookReader struct{ before func() }

func (r hookReader) Read([]byte) (int, error) { r.before(); return 0, io.EOF }

func TestKeyRetiredDuringPutCannotCommit(t *testing.T) {
	for _, form := range []bool{false, true} {
		s, key := newStore(t), newCustomerKey(t, 1)
		s.changeKeys(CustomerKeyChange{Name: "one", Register: key})
		retire := hookReader{func() { s.changeKeys(CustomerKeyChange{Name: "one", Retire: true}) }}
		r := PutRequest{Bucket: "b", Key: "key", Body: io.MultiReader(retire, strings.NewReader("x")), Size: 1, Customer: key}
		var err error
		if form {
			_, err = s.PutWithTail(t.Context(), r, func() ([]byte, error) { return nil, nil })
		} else {
			_, err = s.Put(t.Context(), r)
		}
		wantKind(t, err, kind.AccessDenied)
	}
}

func TestUploadStartedBeforeRegistrationCompletesWithKey(t *testing.T) {
	s, key, enforce := newStore(t), newCustomerKey(t, 1), true
	complete := s.startKeyedUpload("key", key)
	s.changeKeys(CustomerKeyChange{Name: "one", Register: key})
	s.changeKeys(CustomerKeyChange{Enforce: &enforce})
	_, err := s.CompleteUpload(t.Context(), complete)
	wantKind(t, err, kind.AccessDenied)
	complete.Customer = key
	_, err = s.CompleteUpload(t.Context(), complete)
	must(t, err)
}

func TestKeyUsageListsEverySSECVersionAndUpload(t *testing.T) {
	s, one, two := newStore(t), newCustomerKey(t, 1), newCustomerKey(t, 2)
	s.put("a", []byte("null"), one)
	enabled := metapb.Versioning_ENABLED
	_, err := s.UpdateBucket(t.Context(), "b", BucketChange{Versioning: &enabled})
	must(t, err)
	s.startKeyedUpload("u", one)
	s.changeKeys(CustomerKeyChange{Name: "one", Register: one})
	s.put("a", []byte("named"), one)
	s.put("a", []byte("other key"), two)
	s.put("a", []byte("plain"), nil)
	_, err = s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "a"})
	must(t, err)
	_, err = s.CompleteUpload(t.Context(), s.startKeyedUpload("m", one))
	must(t, err)
	s.startKeyedUpload("u", two)
	s.startKeyedUpload("v", nil)
	for uploads, want := range map[bool][]string{
		false: {`a 4 "" true false`, `a 5 "one" true false`, `a 9 "" false true`, `m 1 "one" true false`},
		true:  {`u 0 "" false true`, `u 0 "" true false`},
	} {
		var got []string
		skipped := 0
		for r := (KeyUsageRequest{Bucket: "b", Limit: 1, Uploads: uploads, Key: one, SourceKey: two}); ; {
			page, err := s.ListKeyUsage(t.Context(), r)
			must(t, err)
			for _, u := range page.Uses {
				got = append(got, fmt.Sprintf("%s %d %q %t %t", u.Key, u.Size, u.KeyName, u.OpensWithKey, u.OpensWithSourceKey))
			}
			skipped += page.Skipped
			if r.KeyAfter, r.IDAfter = page.NextKey, page.NextID; r.KeyAfter == "" {
				break
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) || skipped != map[bool]int{false: 1}[uploads] {
			t.Errorf("got %q and %d skipped, want %q", got, skipped, want)
		}
	}
}

func TestFingerprintsDifferBetweenBuckets(t *testing.T) {
	s := newStore(t)
	must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "c"}))
	var registries []*customerkey.Registry
	for _, bucket := range []string{"b", "c"} {
		_, err := s.ChangeCustomerKeys(t.Context(), bucket, CustomerKeyChange{Name: "one", Register: newCustomerKey(t, 1)})
		must(t, err)
		r, err := s.keyRegistry(bucket)
		must(t, err)
		registries = append(registries, r)
	}
	if bytes.Equal(registries[0].Fingerprints[0], registries[1].Fingerprints[0]) {
		t.Error("a key has the same fingerprint in two buckets")
	}
}

func TestReplicaKeyIsAdmittedByName(t *testing.T) {
	s, enforce := newStore(t), true
	admit := func(name string) (*metapb.Envelope, error) {
		to, err := s.resolveTarget(t.Context(), "b", "key")
		must(t, err)
		env := &metapb.Envelope{KeyName: "stale"}
		return env, s.admitReplicaKey(t.Context(), to, name, env)
	}
	if env, err := admit("remote"); err != nil || env.KeyName != "remote" || !env.KeyNameClaimed {
		t.Errorf("without a registry: %v, %v", env, err)
	}
	s.changeKeys(CustomerKeyChange{Name: "one", Register: newCustomerKey(t, 1)})
	s.changeKeys(CustomerKeyChange{Enforce: &enforce})
	for name, want := range map[string]kind.Kind{"one": 0, "remote": kind.AccessDenied, "": kind.AccessDenied, "a\nb": kind.InvalidArgument} {
		if _, err := admit(name); (err == nil) != (want == 0) || kind.Of(err) != want {
			t.Errorf("%q: %v, want %v", name, err, want)
		}
	}
}

// keyRegistry returns the registered keys of a bucket, including their fingerprints.
func (s *testStore) keyRegistry(bucket string) (*customerkey.Registry, error) {
	b, err := s.HeadBucket(s.t.Context(), bucket)
	must(s.t, err)
	return customerkey.Decode(b.Documents[DocumentCustomerKeys])
}
