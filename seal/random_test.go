package seal_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"testing"

	"holdfast/seal"
)

// Even with a constant random source, keys and nonces must differ if the object key, part, stream,
// plaintext or customer key differs. See "Random numbers" in the package comment.
func TestKeysDifferWithConstantRand(t *testing.T) {
	const zero = constantRand(0)
	o := newObjectKey(t, "o")
	seen := map[string]string{}
	add := func(what string, bytes []byte) {
		if was, ok := seen[string(bytes)]; ok {
			t.Errorf("%s equals %s", what, was)
		}
		seen[string(bytes)] = what
	}
	for what, in := range map[string]struct {
		o      *seal.ObjectKey
		part   uint32
		stream string
	}{
		"part 1":         {o, 1, "s1"},
		"part 2":         {o, 2, "s1"},
		"part 1 again":   {o, 1, "s2"},
		"another object": {newObjectKey(t, "o2"), 1, "s1"},
	} {
		d, wrapped, err := in.o.NewDataKey(in.part, seededID(in.stream), zero)
		if err != nil {
			t.Fatal(err)
		}
		add("data key of "+what, seal.KeyBytes(d))
		add("nonce of "+what, wrapped[1:13])
	}
	c := newCustomerKey(t, seededBytes("c", 32))
	for what, in := range map[string]struct {
		o *seal.ObjectKey
		b seal.Binding
	}{
		"object":         {o, testBinding("a")},
		"other object":   {newObjectKey(t, "o2"), testBinding("a")},
		"another place":  {o, testBinding("b")},
		"third and last": {newObjectKey(t, "o3"), testBinding("b")},
	} {
		e, err := in.o.Wrap(c, in.b, zero)
		if err != nil {
			t.Fatal(err)
		}
		add("salt of "+what, e.Salt)
		add("nonce of "+what, e.WrappedKey[:12])
		add("commitment of "+what, e.Commitment)
	}
	for _, plain := range []string{"", "a", "b"} {
		s, err := o.SealSmall("label", []byte(plain), zero)
		if err != nil {
			t.Fatal(err)
		}
		add("nonce of small "+plain, s[1:13])
	}
}

// Wrapping an object key under two customer keys must give unrelated envelopes, even if the salt is
// the same.
func TestRewrapDiffersWithConstantRand(t *testing.T) {
	o, b := newObjectKey(t, "o"), testBinding("a")
	one, err := o.Wrap(newCustomerKey(t, seededBytes("c1", 32)), b, constantRand(7))
	if err != nil {
		t.Fatal(err)
	}
	two, err := o.Wrap(newCustomerKey(t, seededBytes("c2", 32)), b, constantRand(7))
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Equal(one.WrappedKey[12:], two.WrappedKey[12:]) || bytes.Equal(one.Commitment, two.Commitment) {
		t.Error("two customer keys produced the same wrapped key or commitment")
	}
}

func TestGuardRejectsRepeatingSource(t *testing.T) {
	g := seal.Guard(constantRand(1))
	if _, err := seal.NewObjectKey(g); err != nil {
		t.Fatal(err)
	}
	if _, err := seal.NewObjectKey(g); !errors.Is(err, seal.ErrRandom) {
		t.Fatalf("second read from a constant source: %v", err)
	}
	if _, err := io.ReadFull(g, make([]byte, 1)); !errors.Is(err, seal.ErrRandom) {
		t.Fatalf("read after a detected repeat: %v", err)
	}
	cycle := bytes.Repeat(seededBytes("cycle", 32*seal.GuardWindow), 2)
	g = seal.Guard(bytes.NewReader(cycle))
	buf := make([]byte, 32)
	for n := range seal.GuardWindow {
		if _, err := io.ReadFull(g, buf); err != nil {
			t.Fatalf("read %d: %v", n, err)
		}
	}
	if _, err := io.ReadFull(g, buf); !errors.Is(err, seal.ErrRandom) || !bytes.Equal(buf, make([]byte, 32)) {
		t.Fatalf("cycle of %d reads: %v", seal.GuardWindow, err)
	}
}

func TestGuardAcceptsGoodSource(t *testing.T) {
	g := seal.Guard(rand.Reader)
	for range 3 * seal.GuardWindow {
		for _, n := range []int{0, 1, 12, 16, 32} {
			if _, err := io.ReadFull(g, make([]byte, n)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := seal.Guard(bytes.NewReader([]byte("short"))).Read(make([]byte, 32)); err == nil {
		t.Error("short read was accepted")
	}
}
