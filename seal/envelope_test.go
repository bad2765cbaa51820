package seal_test

import (
	"bytes"
	"errors"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/seal"
)

func mustWrap(t testing.TB, o *seal.ObjectKey, c *seal.CustomerKey, b seal.Binding, seed string) seal.Envelope {
	t.Helper()
	e, err := o.Wrap(c, b, newSeededRand(seed))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func cloneEnvelope(e seal.Envelope) seal.Envelope {
	return seal.Envelope{Version: e.Version, Salt: bytes.Clone(e.Salt), WrappedKey: bytes.Clone(e.WrappedKey), Commitment: bytes.Clone(e.Commitment)}
}

func TestUnwrapRequiresKeyAndBinding(t *testing.T) {
	c, o, b := newCustomerKey(t, seededBytes("c", 32)), newObjectKey(t, "o"), testBinding("a")
	e := mustWrap(t, o, c, b, "wrap")
	got, err := seal.Unwrap(e, c, b)
	if err != nil || !bytes.Equal(seal.KeyBytes(got), seal.KeyBytes(o)) {
		t.Fatalf("unwrap: %v", err)
	}
	moved := map[string]seal.Binding{
		"bucket":  {Bucket: id.Bucket(seededID("x")), Key: b.Key, Version: b.Version},
		"key":     {Bucket: b.Bucket, Key: b.Key + "x", Version: b.Version},
		"no key":  {Bucket: b.Bucket, Version: b.Version},
		"version": {Bucket: b.Bucket, Key: b.Key, Version: id.Version(seededID("x"))},
		"swapped": {Bucket: id.Bucket(b.Version), Key: b.Key, Version: id.Version(b.Bucket)},
	}
	for what, m := range moved {
		_, err := seal.Unwrap(e, c, m)
		wantKind(t, err, kind.SSECWrongKey)
		if err.Error() != "Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key." {
			t.Errorf("%s: %v", what, err)
		}
	}
	for n := range 32 {
		raw := seededBytes("c", 32)
		raw[n] ^= 1
		_, err := seal.Unwrap(e, newCustomerKey(t, raw), b)
		wantKind(t, err, kind.SSECWrongKey)
	}
}

// The fields of a binding are length-prefixed, so bytes cannot move from one field to the next.
func TestBindingFieldsAreUnambiguous(t *testing.T) {
	c, o := newCustomerKey(t, seededBytes("c", 32)), newObjectKey(t, "o")
	v := id.Version(seededID("v"))
	a := seal.Binding{Bucket: id.Bucket(seededID("b")), Key: "k" + string(v[:]), Version: v}
	b := seal.Binding{Bucket: a.Bucket, Key: "k", Version: v}
	_, err := seal.Unwrap(mustWrap(t, o, c, a, "w"), c, b)
	wantKind(t, err, kind.SSECWrongKey)
}

func TestUnwrapRejectsModifiedEnvelope(t *testing.T) {
	c, o, b := newCustomerKey(t, seededBytes("c", 32)), newObjectKey(t, "o"), testBinding("a")
	e := mustWrap(t, o, c, b, "wrap")
	flip := func(what string, pick func(*seal.Envelope) []byte, want kind.Kind) {
		for n := range pick(&e) {
			for bit := range 8 {
				f := cloneEnvelope(e)
				pick(&f)[n] ^= 1 << bit
				if _, err := seal.Unwrap(f, c, b); kind.Of(err) != want {
					t.Fatalf("%s byte %d bit %d: %v", what, n, bit, err)
				}
			}
		}
	}
	flip("salt", func(e *seal.Envelope) []byte { return e.Salt }, kind.SSECWrongKey)
	flip("commitment", func(e *seal.Envelope) []byte { return e.Commitment }, kind.SSECWrongKey)
	flip("wrapped key", func(e *seal.Envelope) []byte { return e.WrappedKey }, kind.Corrupt)
	for what, f := range map[string]seal.Envelope{
		"empty":         {Version: 1},
		"short salt":    {Version: 1, Salt: e.Salt[:31], WrappedKey: e.WrappedKey, Commitment: e.Commitment},
		"short key":     {Version: 1, Salt: e.Salt, WrappedKey: e.WrappedKey[:59], Commitment: e.Commitment},
		"long key":      {Version: 1, Salt: e.Salt, WrappedKey: append(bytes.Clone(e.WrappedKey), 0), Commitment: e.Commitment},
		"no commitment": {Version: 1, Salt: e.Salt, WrappedKey: e.WrappedKey},
	} {
		if _, err := seal.Unwrap(f, c, b); kind.Of(err) != kind.Corrupt {
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, version := range []uint32{0, 2, 1 << 31} {
		f := cloneEnvelope(e)
		f.Version = version
		if _, err := seal.Unwrap(f, c, b); !errors.Is(err, seal.ErrFormat) {
			t.Errorf("version %d: %v", version, err)
		}
	}
}

// An envelope must not open if it contains fields from another envelope under the same customer
// key.
func TestUnwrapRejectsMixedEnvelopes(t *testing.T) {
	c, b := newCustomerKey(t, seededBytes("c", 32)), testBinding("a")
	one, two := mustWrap(t, newObjectKey(t, "o1"), c, b, "w1"), mustWrap(t, newObjectKey(t, "o2"), c, b, "w2")
	for mask := 1; mask < 7; mask++ {
		mix := one
		if mask&1 != 0 {
			mix.Salt = two.Salt
		}
		if mask&2 != 0 {
			mix.WrappedKey = two.WrappedKey
		}
		if mask&4 != 0 {
			mix.Commitment = two.Commitment
		}
		if _, err := seal.Unwrap(mix, c, b); err == nil {
			t.Errorf("mix %03b opens", mask)
		}
	}
}

func TestRewrapChangesOnlyCustomerKey(t *testing.T) {
	old, fresh := newCustomerKey(t, seededBytes("old", 32)), newCustomerKey(t, seededBytes("new", 32))
	from, to := testBinding("a"), testBinding("b")
	o := newObjectKey(t, "o")
	stream := seededID("s")
	_, wrapped, err := o.NewDataKey(1, stream, newSeededRand("d"))
	if err != nil {
		t.Fatal(err)
	}
	first := mustWrap(t, o, old, from, "w1")
	opened, err := seal.Unwrap(first, old, from)
	if err != nil {
		t.Fatal(err)
	}
	second := mustWrap(t, opened, fresh, to, "w2")
	again, err := seal.Unwrap(second, fresh, to)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := again.OpenDataKey(wrapped, 1, stream); err != nil {
		t.Fatalf("data key after the rewrap: %v", err)
	}
	if _, err := seal.Unwrap(first, old, from); err != nil {
		t.Fatalf("the old version with the old key: %v", err)
	}
	_, err = seal.Unwrap(second, old, to)
	wantKind(t, err, kind.SSECWrongKey)
	_, err = seal.Unwrap(first, fresh, from)
	wantKind(t, err, kind.SSECWrongKey)
}

func TestSealFailsWithFailingRandomSource(t *testing.T) {
	c, o := newCustomerKey(t, seededBytes("c", 32)), newObjectKey(t, "o")
	short := func() *bytes.Reader { return bytes.NewReader(make([]byte, 11)) }
	e, err := o.Wrap(c, testBinding("a"), short())
	if err == nil || e.WrappedKey != nil {
		t.Error("Wrap")
	}
	if k, err := seal.NewObjectKey(short()); err == nil || k != nil {
		t.Error("NewObjectKey")
	}
	if k, w, err := o.NewDataKey(1, seededID("s"), short()); err == nil || k != nil || w != nil {
		t.Error("NewDataKey")
	}
	if b, err := o.SealSmall("l", nil, short()); err == nil || b != nil {
		t.Error("SealSmall")
	}
}
