package seal_test

import (
	"bytes"
	"fmt"
	"testing"

	"holdfast/internal/kind"
	"holdfast/seal"
)

// splitChunks splits ciphertext at chunk boundaries.
func splitChunks(text []byte) (chunks [][]byte) {
	for len(text) > 0 {
		n := min(full, len(text))
		chunks, text = append(chunks, text[:n]), text[n:]
	}
	return chunks
}

// assertOpensOnlyPrefix checks that opening the edited ciphertext fails after writing only the
// plaintext of the intact chunks before the edit. OpenBytes and the independent reader must also
// reject it.
func assertOpensOnlyPrefix(t *testing.T, s sealedStream, edited []byte, intactChunks int, desc string) {
	t.Helper()
	size := int64(len(s.plain))
	for _, step := range []int{len(edited) + 1, 5000} {
		got, err := openRange(s.key, s.stream, edited, size, 0, size, step)
		if kind.Of(err) != kind.Corrupt {
			t.Fatalf("%s: %v", desc, err)
		}
		if want := s.plain[:min(len(s.plain), intactChunks*chunk)]; !bytes.Equal(got, want) {
			t.Fatalf("%s: wrote %d bytes, want %d from %d intact chunks", desc, len(got), len(want), intactChunks)
		}
	}
	if _, err := refOpenStream(seal.KeyBytes(s.key), edited, string(s.stream[:]), int(size)); err == nil {
		t.Fatalf("%s: the independent reader accepted it", desc)
	}
	if got, err := seal.OpenBytes(s.key, s.stream, edited); err == nil || got != nil {
		t.Fatalf("%s: OpenBytes accepted it", desc)
	}
}

// TestOpenRejectsChunkTampering drops, repeats, reorders and replaces chunks at every position, in
// streams whose final chunk is short, full or one byte long.
func TestOpenRejectsChunkTampering(t *testing.T) {
	for _, size := range []int{3*chunk + 100, 4 * chunk, 3*chunk + 1} {
		s := sealStream(t, "edits", size)
		other := sealStream(t, "other", size)
		twin := sealWithOtherStreamID(t, s, "twin", seededID("twin"))
		c := splitChunks(s.ciphertext)
		for i := range c {
			name := func(what string, j int) string { return fmt.Sprintf("size %d: %s %d %d", size, what, i, j) }
			assertOpensOnlyPrefix(t, s, bytes.Join(append(cloneChunkList(c[:i]), c[i+1:]...), nil), i, name("drop", 0))
			assertOpensOnlyPrefix(t, s, bytes.Join(append(cloneChunkList(c[:i+1]), c[i:]...), nil), min(i+1, len(c)), name("repeat", 0))
			assertOpensOnlyPrefix(t, s, bytes.Join(c[:i], nil), i, name("truncate at the edge", 0))
			if i > 0 {
				rev := cloneChunkList(c)
				for a, b := 0, i; a < b; a, b = a+1, b-1 {
					rev[a], rev[b] = rev[b], rev[a]
				}
				assertOpensOnlyPrefix(t, s, bytes.Join(rev, nil), 0, name("reverse", 0))
			}
			for j := i + 1; j < len(c); j++ {
				swap := cloneChunkList(c)
				swap[i], swap[j] = swap[j], swap[i]
				assertOpensOnlyPrefix(t, s, bytes.Join(swap, nil), i, name("swap", j))
			}
			for j := range c {
				if j != i {
					over := cloneChunkList(c)
					over[i] = c[j]
					assertOpensOnlyPrefix(t, s, bytes.Join(over, nil), i, name("overwrite with", j))
				}
			}
			for what, from := range map[string]sealedStream{"another object": other, "another stream under the same key": twin} {
				splice := cloneChunkList(c)
				splice[i] = splitChunks(from.ciphertext)[i]
				assertOpensOnlyPrefix(t, s, bytes.Join(splice, nil), i, name("splice from "+what, 0))
				assertOpensOnlyPrefix(t, s, bytes.Join(append(cloneChunkList(c[:i]), splitChunks(from.ciphertext)[i:]...), nil), i, name("tail of "+what, 0))
			}
		}
		assertOpensOnlyPrefix(t, s, append(bytes.Clone(s.ciphertext), 0), len(c), "one byte more")
		assertOpensOnlyPrefix(t, s, append(bytes.Clone(s.ciphertext), c[len(c)-1]...), len(c), "final chunk twice")
		for _, by := range []int{1, 15, 16, 17} {
			assertOpensOnlyPrefix(t, s, s.ciphertext[:len(s.ciphertext)-by], (len(s.ciphertext)-by)/full, "bytes cut off")
		}
	}
}

func cloneChunkList(c [][]byte) [][]byte { return append([][]byte(nil), c...) }

// sealWithOtherStreamID seals the plaintext of s with the same data key but a different stream ID.
// This simulates a caller that reuses a data key for a second attempt.
func sealWithOtherStreamID(t *testing.T, s sealedStream, name string, stream [16]byte) sealedStream {
	t.Helper()
	text, err := seal.SealBytes(seal.DataKeyFromBytes(seal.KeyBytes(s.key), stream), stream, s.plain)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Equal(text[:64], s.ciphertext[:64]) {
		t.Fatalf("%s has the same ciphertext", name)
	}
	return sealedStream{key: s.key, stream: stream, plain: s.plain, ciphertext: text}
}

// A stream must not open if the metadata specifies a shorter or longer size.
func TestOpenRejectsWrongSize(t *testing.T) {
	for _, size := range []int{chunk, 2 * chunk, 2*chunk + 5} {
		s := sealStream(t, "sizes", size)
		for _, claim := range []int{0, 1, size - 1, size + 1, chunk, 2 * chunk, 3 * chunk} {
			if claim == size {
				continue
			}
			text := s.ciphertext
			if want := int(seal.SealedLen(int64(claim))); want < len(text) {
				text = text[:want]
			}
			got, err := openRange(s.key, s.stream, text, int64(claim), 0, int64(claim), full)
			wantKind(t, err, kind.Corrupt)
			if !bytes.HasPrefix(s.plain, got) || len(got)%chunk != 0 {
				t.Errorf("size %d opened as %d: wrote %d bytes", size, claim, len(got))
			}
		}
	}
}

func TestOpenRejectsBitFlips(t *testing.T) {
	for _, size := range []int{0, 1, 16, 300} {
		s := sealStream(t, "flips", size)
		for n := range s.ciphertext {
			for bit := range 8 {
				bad := bytes.Clone(s.ciphertext)
				bad[n] ^= 1 << bit
				got, err := openRange(s.key, s.stream, bad, int64(size), 0, int64(size), len(bad))
				if kind.Of(err) != kind.Corrupt || len(got) > 0 {
					t.Fatalf("size %d byte %d bit %d: %d bytes, %v", size, n, bit, len(got), err)
				}
				if _, err := seal.OpenBytes(s.key, s.stream, bad); kind.Of(err) != kind.Corrupt {
					t.Fatalf("size %d byte %d bit %d: OpenBytes: %v", size, n, bit, err)
				}
			}
		}
	}
}

// After a bit flip near a chunk boundary, the output must end before the corrupt chunk.
func TestOpenStopsBeforeCorruptChunk(t *testing.T) {
	s := sealStream(t, "edges", 3*chunk+9)
	for i, c := range splitChunks(s.ciphertext) {
		for _, at := range []int{0, 1, len(c) / 2, len(c) - 17, len(c) - 16, len(c) - 1} {
			bad := bytes.Clone(s.ciphertext)
			bad[i*full+at] ^= 1
			assertOpensOnlyPrefix(t, s, bad, i, fmt.Sprintf("flip %d of chunk %d", at, i))
		}
	}
}

func TestOpenRejectsWrongKeyOrStreamID(t *testing.T) {
	s := sealStream(t, "needs", 100)
	_, err := seal.OpenBytes(seal.DataKeyFromBytes(seededBytes("other", 32), s.stream), s.stream, s.ciphertext)
	wantKind(t, err, kind.Corrupt)
	for n := range s.stream {
		id := s.stream
		id[n] ^= 1
		_, err = seal.OpenBytes(s.key, id, s.ciphertext)
		wantKind(t, err, kind.Corrupt)
	}
}

// A chunk that fails authentication must not leave plaintext in the caller's buffer.
func TestFailedChunkIsClearedInPlace(t *testing.T) {
	s := sealStream(t, "clear", 2*chunk)
	bad := bytes.Clone(s.ciphertext)
	bad[full+full-1] ^= 1
	o := seal.NewOpener(s.key, s.stream, 2*chunk, 0, 2*chunk, writerFunc(func(b []byte) (int, error) { return len(b), nil }))
	wantKind(t, o.Write(bad), kind.Corrupt)
	if !bytes.Equal(bad[full:full+chunk], make([]byte, chunk)) {
		t.Error("buffer still holds unauthenticated data")
	}
	wantKind(t, o.Close(), kind.Corrupt)
}

// After an error, an Opener must reject even valid ciphertext.
func TestOpenerErrorIsSticky(t *testing.T) {
	s := sealStream(t, "shut", 2*chunk)
	var out bytes.Buffer
	o := seal.NewOpener(s.key, s.stream, 2*chunk, 0, 2*chunk, &out)
	bad := bytes.Clone(s.ciphertext[:full])
	bad[0] ^= 1
	wantKind(t, o.Write(bad), kind.Corrupt)
	wantKind(t, o.Write(bytes.Clone(s.ciphertext)), kind.Corrupt)
	wantKind(t, o.Close(), kind.Corrupt)
	if out.Len() != 0 {
		t.Errorf("wrote %d bytes, want 0", out.Len())
	}
}
