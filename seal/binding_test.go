package seal_test

import (
	"bytes"
	"encoding/base64"
	"reflect"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/secret"
	"holdfast/seal"
)

type reboundVector struct {
	envelopeVector
	RootKey      hexBytes `json:"root_key"`
	OriginBucket hexBytes `json:"origin_bucket"`
	BindingTag   hexBytes `json:"binding_tag"`
}

func (v *reboundVector) binding() seal.Binding {
	return seal.Binding{Bucket: id.Bucket(v.Bucket), Key: v.Key, Version: id.Version(v.Version)}
}

func newBindingKey(t *testing.T, rootKey []byte) *seal.BindingKey {
	t.Helper()
	root, err := secret.Parse(base64.StdEncoding.EncodeToString(rootKey))
	if err != nil {
		t.Fatal(err)
	}
	k, err := seal.NewBindingKey(root)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// rebind sets the binding tag of v, as the cluster with v's root key would.
func (v *reboundVector) rebind(t *testing.T) {
	t.Helper()
	original := seal.Envelope{Version: seal.EnvelopeVersion, Salt: v.Salt, WrappedKey: v.WrappedKey, Commitment: v.Commitment}
	e, err := newBindingKey(t, v.RootKey).Rebind(original, id.Bucket(v.OriginBucket), v.binding())
	if err != nil {
		t.Fatal(err)
	}
	v.Format, v.BindingTag = e.Version, e.BindingTag
}

func makeReboundVectors(t *testing.T) (out []reboundVector) {
	for _, original := range makeEnvelopeVectors(t)[:3] {
		v := reboundVector{envelopeVector: original, RootKey: seededBytes("root "+original.Name, 32), OriginBucket: original.Bucket}
		v.Bucket = seededBytes("replica bucket "+v.Name, id.Size)
		v.rebind(t)
		out = append(out, v)
	}
	a, b := out[0], out[1]
	bad := func(name string, change func(*reboundVector)) {
		v := a
		v.BindingTag, v.WrappedKey = bytes.Clone(a.BindingTag), bytes.Clone(a.WrappedKey)
		change(&v)
		v.Name, v.Error, v.ObjectKey = name, "wrong key", nil
		out = append(out, v)
	}
	bad("another customer key", func(v *reboundVector) { v.CustomerKey = b.CustomerKey })
	bad("moved to another cluster", func(v *reboundVector) { v.RootKey = b.RootKey })
	bad("moved to another bucket", func(v *reboundVector) { v.Bucket = b.Bucket })
	bad("moved to the origin bucket", func(v *reboundVector) { v.Bucket = v.OriginBucket })
	bad("moved to another key", func(v *reboundVector) { v.Key = b.Key })
	bad("moved to another version", func(v *reboundVector) { v.Version = b.Version })
	bad("moved to another key, with a valid tag", func(v *reboundVector) { v.Key = b.Key; v.rebind(t) })
	bad("moved to another version, with a valid tag", func(v *reboundVector) { v.Version = b.Version; v.rebind(t) })
	bad("another origin bucket", func(v *reboundVector) { v.OriginBucket = b.OriginBucket })
	bad("another origin bucket, with a valid tag", func(v *reboundVector) { v.OriginBucket = b.OriginBucket; v.rebind(t) })
	bad("binding tag flipped", func(v *reboundVector) { v.BindingTag[31] ^= 1 })
	bad("binding tag missing", func(v *reboundVector) { v.BindingTag = hexBytes{} })
	bad("wrapped key flipped", func(v *reboundVector) { v.WrappedKey[12] ^= 1 })
	bad("relabeled as version 1", func(v *reboundVector) { v.Format = seal.EnvelopeVersion })
	return out
}

func TestReboundVectors(t *testing.T) {
	for _, v := range loadVectors[reboundVector](t, "rebound.json") {
		stored := seal.Envelope{Version: v.Format, Salt: v.Salt, WrappedKey: v.WrappedKey, Commitment: v.Commitment,
			OriginBucket: v.OriginBucket, BindingTag: v.BindingTag}
		got, err := func() ([]byte, error) {
			if err := newBindingKey(t, v.RootKey).Verify(stored, v.binding()); err != nil {
				return nil, err
			}
			original, origin, err := stored.Original(v.binding())
			if err != nil {
				return nil, err
			}
			k, err := seal.Unwrap(original, newCustomerKey(t, v.CustomerKey), origin)
			if err != nil {
				return nil, err
			}
			return seal.KeyBytes(k), nil
		}()
		ind, indErr := refOpenRebound(v.RootKey, v.CustomerKey, v.Salt, v.WrappedKey, v.Commitment, v.BindingTag,
			string(v.OriginBucket), string(v.Bucket), v.Key, string(v.Version))
		if v.Format == seal.EnvelopeVersion {
			ind, indErr = refOpenEnvelope(v.CustomerKey, v.Salt, v.WrappedKey, v.Commitment, string(v.Bucket), v.Key, string(v.Version))
		}
		checkVector(t, v.Name, v.Error, v.ObjectKey, got, err, ind, indErr)
	}
}

func TestRebindInTheOriginBucketKeepsVersion1(t *testing.T) {
	b := testBinding("home")
	e := mustWrap(t, seal.ObjectKeyFromBytes(seededBytes("object", 32)), newCustomerKey(t, seededBytes("customer", 32)), b, "rebind")
	got, err := newBindingKey(t, seededBytes("root", 32)).Rebind(e, b.Bucket, b)
	if err != nil || !reflect.DeepEqual(got, e) {
		t.Errorf("got version %d, %v; want the envelope unchanged", got.Version, err)
	}
}
