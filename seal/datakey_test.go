package seal_test

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast/internal/kind"
	"holdfast/seal"
)

func TestDataKeyIsBoundToPartAndStream(t *testing.T) {
	o, stream := newObjectKey(t, "o"), seededID("s")
	d, wrapped, err := o.NewDataKey(7, stream, newSeededRand("d"))
	if err != nil {
		t.Fatal(err)
	}
	got, err := o.OpenDataKey(wrapped, 7, stream)
	if err != nil || !bytes.Equal(seal.KeyBytes(got), seal.KeyBytes(d)) {
		t.Fatalf("open: %v", err)
	}
	_, err = o.OpenDataKey(wrapped, 8, stream)
	wantKind(t, err, kind.Corrupt)
	_, err = o.OpenDataKey(wrapped, 7, seededID("other"))
	wantKind(t, err, kind.Corrupt)
	_, err = newObjectKey(t, "other").OpenDataKey(wrapped, 7, stream)
	wantKind(t, err, kind.Corrupt)
	for n := range wrapped {
		for bit := range 8 {
			bad := bytes.Clone(wrapped)
			bad[n] ^= 1 << bit
			_, err := o.OpenDataKey(bad, 7, stream)
			if n == 0 && !errors.Is(err, seal.ErrFormat) {
				t.Fatalf("version: %v", err)
			} else if n > 0 {
				wantKind(t, err, kind.Corrupt)
			}
		}
	}
	for _, bad := range [][]byte{nil, wrapped[:1], wrapped[:60], append(bytes.Clone(wrapped), 0)} {
		_, err := o.OpenDataKey(bad, 7, stream)
		wantKind(t, err, kind.Corrupt)
	}
}

func TestDataKeySealsOneStreamOnce(t *testing.T) {
	o, stream := newObjectKey(t, "o"), seededID("s")
	make1 := func() *seal.DataKey {
		d, _, err := o.NewDataKey(1, stream, newSeededRand("d"))
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	read := func(d *seal.DataKey, stream [16]byte) error {
		_, err := io.ReadAll(seal.NewSealReader(d, stream, bytes.NewReader([]byte("x")), 1))
		return err
	}
	bytes1 := func(d *seal.DataKey, stream [16]byte) error {
		return errorOf(seal.SealBytes(d, stream, []byte("y")))
	}
	for name, first := range map[string]func(*seal.DataKey, [16]byte) error{"reader": read, "bytes": bytes1} {
		d := make1()
		if err := first(d, stream); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := read(d, stream); !errors.Is(err, seal.ErrKeyUsed) {
			t.Errorf("%s, then reader: %v", name, err)
		}
		if err := bytes1(d, stream); !errors.Is(err, seal.ErrKeyUsed) {
			t.Errorf("%s, then bytes: %v", name, err)
		}
	}
	if err := read(make1(), seededID("other")); !errors.Is(err, seal.ErrKeyUsed) {
		t.Errorf("another stream: %v", err)
	}
	_, wrapped, _ := o.NewDataKey(1, stream, newSeededRand("d"))
	opened, err := o.OpenDataKey(wrapped, 1, stream)
	if err != nil {
		t.Fatal(err)
	}
	if err := read(opened, stream); !errors.Is(err, seal.ErrKeyUsed) {
		t.Errorf("sealing with an opened key: %v", err)
	}
	d, won := make1(), atomic.Int32{}
	var wait sync.WaitGroup
	for range 8 {
		wait.Go(func() {
			if bytes1(d, stream) == nil {
				won.Add(1)
			}
		})
	}
	wait.Wait()
	if won.Load() != 1 {
		t.Errorf("%d of 8 concurrent seals succeeded, want 1", won.Load())
	}
}

// When a part is uploaded again with different content, the two ciphertexts must be unrelated. They
// would be related if the key were derived from the part number alone.
func TestPartUploadedTwiceHasTwoKeys(t *testing.T) {
	o, rand := newObjectKey(t, "o"), newSeededRand("d")
	plain := [2][]byte{seededBytes("first", 1000), seededBytes("second", 1000)}
	for name, streams := range map[string][2][16]byte{
		"streams of their own": {seededID("s1"), seededID("s2")},
		"one stream":           {seededID("s1"), seededID("s1")}, // a caller bug; the random input still differs
	} {
		var text [2][]byte
		for n := range plain {
			d, _, err := o.NewDataKey(3, streams[n], rand)
			if err != nil {
				t.Fatal(err)
			}
			if text[n], err = seal.SealBytes(d, streams[n], plain[n]); err != nil {
				t.Fatal(err)
			}
		}
		assertNoKeystreamReuse(t, name, plain, text)
	}
}

// assertNoKeystreamReuse fails if two ciphertexts were encrypted with the same keystream.
func assertNoKeystreamReuse(t *testing.T, name string, plain, text [2][]byte) {
	t.Helper()
	same := 0
	for n := range plain[0] {
		if text[0][n]^text[1][n] == plain[0][n]^plain[1][n] {
			same++
		}
	}
	if same > len(plain[0])/16 {
		t.Errorf("%s: %d of %d bytes share a keystream", name, same, len(plain[0]))
	}
}

func TestSmallValueIsBoundToKeyAndLabel(t *testing.T) {
	o := newObjectKey(t, "o")
	d := seal.DataKeyFromBytes(seededBytes("d", 32), seededID("s"))
	type small interface {
		SealSmall(string, []byte, io.Reader) ([]byte, error)
		OpenSmall(string, []byte) ([]byte, error)
	}
	for name, k := range map[string]small{"object": o, "data": d} {
		for _, plain := range [][]byte{{}, []byte("x"), seededBytes("p", 32), seededBytes("p", seal.MaxSmallSize)} {
			sealed, err := k.SealSmall("crc", plain, newSeededRand("r"))
			if err != nil || len(sealed) != len(plain)+29 {
				t.Fatalf("%s: %d bytes, %v", name, len(sealed), err)
			}
			if got, err := k.OpenSmall("crc", sealed); err != nil || !bytes.Equal(got, plain) {
				t.Fatalf("%s: %v", name, err)
			}
			_, err = k.OpenSmall("cr", sealed)
			wantKind(t, err, kind.Corrupt)
			_, err = newObjectKey(t, "x").OpenSmall("crc", sealed)
			wantKind(t, err, kind.Corrupt)
			for n := 1; n < len(sealed) && n < 100; n++ {
				bad := bytes.Clone(sealed)
				bad[n] ^= 0x80
				_, err = k.OpenSmall("crc", bad)
				wantKind(t, err, kind.Corrupt)
			}
			for n := range min(len(sealed), 100) {
				if got, err := k.OpenSmall("crc", sealed[:n]); err == nil {
					t.Fatalf("%s: %d bytes open to %d", name, n, len(got))
				}
			}
		}
		if _, err := k.SealSmall("crc", make([]byte, seal.MaxSmallSize+1), newSeededRand("r")); err == nil {
			t.Error("oversized value was sealed")
		}
		if _, err := k.OpenSmall("crc", append([]byte{2}, make([]byte, 40)...)); !errors.Is(err, seal.ErrFormat) {
			t.Errorf("format 2: %v", err)
		}
	}
}
