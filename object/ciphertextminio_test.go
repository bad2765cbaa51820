package object

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/daretest"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
)

// newMinIOStore returns a store that has the versioned buckets "b" and daretest.Bucket.
func newMinIOStore(t *testing.T) *testStore {
	s := newKeyedStore(t)
	must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: daretest.Bucket, Owner: "root", ObjectLock: true}))
	return s
}

func newMinIOAdoption(o *daretest.Object) *Adoption {
	a := &Adoption{Bucket: daretest.Bucket, Key: o.Key, ID: id.Version{1}, Modified: time.Unix(1e6, 0), ETag: "etag", VerifyETag: true,
		Size: int64(len(o.Plaintext)), Multipart: o.Multipart, MinIO: &MinIOSealed{o.IV, o.SealedKey, o.Multipart}}
	for _, p := range o.Parts {
		a.Parts = append(a.Parts, AdoptedPart{p.Number, p.Open})
	}
	return a
}

func (s *testStore) readWithKey(r GetRequest, key byte) ([]byte, error) {
	r.Customer = newCustomerKey(s.t, key)
	reader, err := s.Get(s.t.Context(), r)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	var out bytes.Buffer
	_, err = reader.WriteTo(s.t.Context(), &out)
	return out.Bytes(), err
}

// requireMinIOObject reads o as a whole, by range and by part.
func (s *testStore) requireMinIOObject(bucket string, o *daretest.Object, key byte) {
	s.t.Helper()
	reads := map[*GetRequest][]byte{{}: o.Plaintext}
	if n := int64(len(o.Plaintext)); n > 0 {
		reads[&GetRequest{Range: &Range{First: n / 3, Last: n - 2}}] = o.Plaintext[n/3 : n-1]
	}
	for _, p := range o.Parts {
		reads[&GetRequest{PartNumber: p.Number}] = p.Plaintext
	}
	for r, want := range reads {
		r.Bucket, r.Key = bucket, o.Key
		if got, err := s.readWithKey(*r, key); err != nil || !bytes.Equal(got, want) {
			s.t.Fatalf("%+v: the plaintext differs: %v", r, err)
		}
		_, err := s.readWithKey(*r, key-1) // the tests rotate to the next key
		wantKind(s.t, err, kind.SSECWrongKey)
	}
}

func (s *testStore) rotateMinIOObject(name string, from, to byte) {
	s.t.Helper()
	_, err := s.Rewrap(s.t.Context(), RewrapRequest{Bucket: daretest.Bucket, Key: name, OldKey: newCustomerKey(s.t, from), NewKey: newCustomerKey(s.t, to),
		Authorize: func(*Info) error { return nil }})
	must(s.t, err)
}

// exportToB returns a version as the bucket "b" of another cluster would receive it.
func (s *testStore) exportToB(bucket, key string) *Adoption {
	s.t.Helper()
	v, err := s.OpenSealed(s.t.Context(), bucket, key, "")
	must(s.t, err)
	var frames bytes.Buffer
	must(s.t, v.WriteFrames(s.t.Context(), &frames, 0, len(v.Records)))
	text, err := v.Descriptor.Encode()
	must(s.t, err)
	d, err := ciphertext.Parse(text)
	must(s.t, err)
	return &Adoption{Bucket: "b", Key: key, ID: d.Version, ETag: d.ETag, Size: d.Size, Multipart: d.Multipart, Modified: v.Modified,
		Sealed: &SealedData{Descriptor: d, Body: &frames}}
}

func forEachReceiver(t *testing.T, test func(t *testing.T, receive func(*testStore, *Adoption) error)) {
	onlyError := func(_ int, err error) error { return err }
	for name, receive := range map[string]func(*testStore, *Adoption) error{
		"replica": func(s *testStore, a *Adoption) error {
			return onlyError(s.AcceptReplica(s.t.Context(), &Replica{Adoption: *a}))
		},
		"rescue": func(s *testStore, a *Adoption) error { return onlyError(s.RestoreSealed(s.t.Context(), a)) },
		"import": func(s *testStore, a *Adoption) error {
			if err := s.Adopt(s.t.Context(), a); err != nil {
				return err
			}
			return s.FollowRotation(s.t.Context(), a)
		},
	} {
		t.Run(name, func(t *testing.T) { withFakeClock(t, func(t *testing.T) { test(t, receive) }) })
	}
}

func TestMinIOObjectsAreReadRotatedAndCopied(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s, ctx := newMinIOStore(t), t.Context()
		for name, o := range daretest.Objects(t) {
			a := newMinIOAdoption(o)
			must(t, s.Adopt(ctx, a))
			s.requireMinIOObject(a.Bucket, o, 'm')
			shards := s.countShards()
			source := CopySource{Bucket: a.Bucket, Key: name, Customer: newCustomerKey(t, 'm')}
			_, err := s.Copy(ctx, CopyRequest{Bucket: a.Bucket, Key: name, Source: source, Customer: newCustomerKey(t, 'n')})
			must(t, err)
			s.requireMinIOObject(a.Bucket, o, 'n')
			s.rotateMinIOObject(name, 'n', 'o')
			s.requireMinIOObject(a.Bucket, o, 'o')
			if n := s.countShards(); n != shards {
				t.Errorf("%s: the rotations changed the number of shards from %d to %d", name, shards, n)
			}
			source.VersionID = a.ID.String()
			_, err = s.Copy(ctx, CopyRequest{Bucket: "b", Key: name, Source: source, Customer: source.Customer})
			must(t, err)
			if got, err := s.readWithKey(GetRequest{Bucket: "b", Key: name}, 'm'); err != nil || !bytes.Equal(got, o.Plaintext) || s.envelopeOf(name).Version != 1 {
				t.Errorf("%s: the copy must be an equal, native object: %v", name, err)
			}
			streams := map[int]*bytes.Buffer{}
			must(t, s.ReadBack(ctx, a.Bucket, name, a.ID, func(n int) io.Writer { streams[n] = new(bytes.Buffer); return streams[n] }))
			for _, p := range o.Parts {
				if !bytes.Equal(streams[p.Number].Bytes(), p.Stream) {
					t.Errorf("%s: part %d was not read back as MinIO stored it", name, p.Number)
				}
			}
		}
	})
}

func TestMinIOObjectsAreConvertedAndLabeledDespiteEnforcedKeys(t *testing.T) {
	for _, fill := range []bool{false, true} {
		s, ctx, key := newMinIOStore(t), t.Context(), newCustomerKey(t, 'm')
		for _, change := range []CustomerKeyChange{{Name: "old", Register: key}, {Enforce: new(true)}} {
			_, err := s.ChangeCustomerKeys(ctx, daretest.Bucket, change)
			must(t, err)
		}
		for name, o := range daretest.Objects(t) {
			a, store := newMinIOAdoption(o), s.Adopt
			if fill {
				must(t, s.Adopt(ctx, &Adoption{Bucket: a.Bucket, Key: name, ID: a.ID, Modified: a.Modified, ETag: a.ETag, Size: a.Size, Origin: &metapb.Origin{Source: "minio", Customer: true}}))
				store = s.FillData
			}
			must(t, store(ctx, a))
			for _, label := range []string{"", "old"} {
				page, err := s.ListKeyUsage(ctx, KeyUsageRequest{Bucket: a.Bucket, Prefix: name, Limit: 1, Key: key, SourceKey: newCustomerKey(t, 'x')})
				must(t, err)
				if u := page.Uses[0]; !u.OpensWithKey || u.OpensWithSourceKey || u.KeyName != label || u.Untested != "" {
					t.Errorf("got %+v, want the key name %q", u, label)
				}
				s.rotateMinIOObject(name, 'm', 'm')
			}
			s.requireMinIOObject(a.Bucket, o, 'm')
		}
	}
}

func TestInvalidMinIOObjectIsNotStored(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		for _, name := range []string{"a/small", "full", "parts"} {
			for want, change := range map[kind.Kind]func(*Adoption, *daretest.Part){
				kind.Corrupt:        func(_ *Adoption, p *daretest.Part) { p.Stream = p.Plaintext },
				kind.IncompleteBody: func(a *Adoption, _ *daretest.Part) { a.Size++ },
				kind.SSECWrongKey:   func(a *Adoption, _ *daretest.Part) { a.Customer = newCustomerKey(t, 'x') },
				kind.Unavailable: func(a *Adoption, p *daretest.Part) { // the source fails after its last byte
					a.Parts[0].Open = func(context.Context) (io.ReadCloser, int64, error) {
						return io.NopCloser(failingReader{bytes.NewReader(p.Stream), kind.New(kind.Unavailable, "offline")}), int64(p.Len), nil
					}
				},
			} {
				s, o := newMinIOStore(t), daretest.Objects(t)[name]
				a := newMinIOAdoption(o)
				change(a, o.Parts[0])
				wantKind(t, s.Adopt(t.Context(), a), want)
				_, err := s.Stat(t.Context(), a.Bucket, name, "")
				wantKind(t, err, kind.NoSuchKey)
				if n := s.countShards(); n > 0 && !o.Multipart { // the reaper deletes the shards of an upload
					t.Errorf("%s: %d shards remain", name, n)
				}
			}
		}
	})
}

func TestReadRepairsMinIOObject(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s, o := newMinIOStore(t), daretest.Objects(t)["full"]
		a := newMinIOAdoption(o)
		must(t, s.Adopt(t.Context(), a))
		s.corruptBlock(0, 0)
		s.corruptBlock(1, 0) // parity alone cannot identify two corrupt shards
		readBack := func() error {
			return s.ReadBack(t.Context(), a.Bucket, a.Key, a.ID, func(int) io.Writer { return io.Discard })
		}
		wantKind(t, readBack(), kind.Corrupt)
		s.requireMinIOObject(a.Bucket, o, 'm')
		must(t, s.cfg.Shards.WaitForReadRepair(t.Context(), s.listDataIDs(s.drives[2])[0]))
		must(t, readBack())
	})
}

func TestMinIOObjectsAreTransferredToAnotherBucket(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, receive func(*testStore, *Adoption) error) {
		for name, o := range daretest.Objects(t) {
			source, follower := newMinIOStore(t), newKeyedStore(t)
			must(t, source.Adopt(t.Context(), newMinIOAdoption(o)))
			for key := byte('m'); key <= 'n'; key++ {
				must(t, receive(follower, source.exportToB(daretest.Bucket, name)))
				follower.requireMinIOObject("b", o, key)
				third := newKeyedStore(t)
				must(t, receive(third, follower.exportToB("b", name)))
				third.requireMinIOObject("b", o, key)
				source.rotateMinIOObject(name, key, key+1)
			}
		}
	})
}

func TestMinIOObjectsRequireLevel6(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, receive func(*testStore, *Adoption) error) {
		source, old := newMinIOStore(t), newMinIOStore(t)
		old.cfg.Level = func() release.Level { return 5 }
		source.meta.FailCommands(func(cmd *metapb.Command) error {
			if (storesEnvelope(cmd) || completesUpload(cmd)) && cmd.Needs != 6 {
				t.Errorf("%T needs level %d", cmd.Op, cmd.Needs)
			}
			return nil
		})
		for name, o := range daretest.Objects(t) {
			wantKind(t, old.Adopt(t.Context(), newMinIOAdoption(o)), kind.NotImplemented)
			must(t, source.Adopt(t.Context(), newMinIOAdoption(o)))
			for key := byte('m'); key <= 'n'; key++ {
				a := source.exportToB(daretest.Bucket, name)
				wantKind(t, receive(old, a), kind.InvalidRequest)
				var descriptor struct{ Format int }
				text, _ := a.Sealed.MarshalJSON()
				must(t, json.Unmarshal(text, &descriptor))
				if p, _, err := ciphertext.ReadFrame(a.Sealed.Body); err != nil || descriptor.Format == 1 || len(p.WrappedKey) == 61 {
					t.Errorf("%s passes a check of release 0.5.0: %v", name, err)
				}
				source.rotateMinIOObject(name, key, key+1)
			}
		}
	})
}

func TestSenderCannotMixMinIOAndNativeRecords(t *testing.T) {
	forEachReceiver(t, func(t *testing.T, receive func(*testStore, *Adoption) error) {
		source := newMinIOStore(t)
		must(t, source.Adopt(t.Context(), newMinIOAdoption(daretest.Objects(t)["empty"])))
		source.rotateMinIOObject("empty", 'm', 'n')
		source.put("empty", []byte("native"), newCustomerKey(t, 'n'))
		native := source.exportToB("b", "empty")
		// forge returns the native envelope with an empty MinIO part.
		forge := func() *Adoption {
			a := source.exportToB(daretest.Bucket, "empty")
			d := a.Sealed
			a.ID, d.Version, d.Bucket, d.Envelope = native.ID, native.ID, native.Sealed.Bucket, native.Sealed.Envelope
			return a
		}
		for _, multipart := range []bool{false, true} {
			s, a := newKeyedStore(t), forge()
			a.Multipart, a.Sealed.Multipart = multipart, multipart
			wantKind(t, receive(s, a), kind.BadDigest)
		}

		// The receiver cannot detect a relabeled envelope, but no key opens it.
		s, a := newKeyedStore(t), forge()
		a.Sealed.Envelope.Version, a.Sealed.Envelope.MinIOIV = 5, make([]byte, 32)
		must(t, receive(s, a))
		_, err := s.readWithKey(GetRequest{Bucket: "b", Key: "empty"}, 'n')
		wantKind(t, err, kind.SSECWrongKey)

		// A rotation cannot change a native version to MinIO's format.
		s = newKeyedStore(t)
		must(t, receive(s, native))
		a.Sealed.Stream, a.Sealed.Envelope.Salt = native.Sealed.Stream, make([]byte, 32)
		wantKind(t, receive(s, a), kind.InvalidRequest)
	})
}

// TestForgedEmptyObjectIsNeitherReadNorExported replaces the parts of versions, as an attacker who
// can write the metadata would.
func TestForgedEmptyObjectIsNeitherReadNorExported(t *testing.T) {
	objects := daretest.Objects(t)
	for name, forge := range map[string]func(own, empty *metapb.Part) []*metapb.Part{
		"part of another object": func(_, empty *metapb.Part) []*metapb.Part { return []*metapb.Part{empty} },
		"changed size": func(own, empty *metapb.Part) []*metapb.Part {
			own.Size, own.Inline = 0, empty.Inline
			return []*metapb.Part{own}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newMinIOStore(t)
			must(t, s.Adopt(t.Context(), newMinIOAdoption(objects["empty"])))
			empty, err := s.OpenSealed(t.Context(), daretest.Bucket, "empty", "")
			must(t, err)
			s.meta.FailCommands(func(cmd *metapb.Command) error {
				m := cmd.GetPutVersion().Manifest
				m.Size, m.Parts = 0, forge(m.Parts[0], empty.Records[0])
				return nil
			})
			must(t, s.Adopt(t.Context(), newMinIOAdoption(objects["a/small"])))
			s.put("a/small", []byte("native"), newCustomerKey(t, 'm'))
			for _, bucket := range []string{"b", daretest.Bucket} {
				_, err = s.readWithKey(GetRequest{Bucket: bucket, Key: "a/small"}, 'm')
				wantKind(t, err, kind.Corrupt)
			}
			_, err = s.OpenSealed(t.Context(), daretest.Bucket, "a/small", "")
			wantKind(t, err, kind.Corrupt)
		})
	}
}
