package rescue

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // the ETag of S3 is MD5 by definition
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

var errChecksumMismatch = errors.New("checksum mismatch with every combination of shards")

// reader reads versions from their shards.
type reader struct {
	stripes *shardFinder
}

// readPart writes the plaintext of part i to w. If v is encrypted and its key is unavailable, it
// writes the ciphertext.
func (r *reader) readPart(ctx context.Context, v *version, i int, w Sink) error {
	p := v.manifest.Parts[i]
	check := v.newPartVerifier(i)
	if len(p.DataId) == 0 {
		return readInlinePart(v, p, check, w)
	}
	begin, err := w.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	attempts := 0
	return r.searchShards(ctx, v, p, func(generations []*shardSet) error {
		var first error
		for n, shards := range generations {
			for _, exclude := range shards.exclusionSets() {
				if attempts++; attempts > 1 {
					if err := discardFrom(w, begin); err != nil {
						return targetError{err}
					}
				}
				err := r.tryReadPart(ctx, v, p, shards, exclude, check, w)
				exhausted := errors.Is(err, errTooFewIntactShards)
				if err == nil || ctx.Err() != nil || isTargetError(err) || exhausted && n == len(generations)-1 {
					return err
				}
				if first == nil {
					first = err
				}
				if exhausted {
					break
				}
			}
		}
		return first
	})
}

// discardFrom removes the data from offset on, and continues writing there.
func discardFrom(w Sink, offset int64) error {
	if _, err := w.Seek(offset, io.SeekStart); err != nil {
		return err
	}
	return w.Truncate(offset)
}

// searchShards calls shardFinder.search for a part of v.
func (r *reader) searchShards(ctx context.Context, v *version, p *metapb.Part, use func([]*shardSet) error) error {
	length := int64(p.Size)
	if v.manifest.Envelope != nil {
		length = seal.SealedLen(length)
	}
	dataID, err := id.FromBytes[id.Data](p.DataId)
	if err != nil {
		return err
	}
	return r.stripes.search(ctx, dataID, length, v.group.RecordedDrives(p), use)
}

// tryReadPart reads and verifies a part, ignoring the shards listed in exclude.
func (r *reader) tryReadPart(ctx context.Context, v *version, p *metapb.Part, shards *shardSet, exclude []int, verifier *partVerifier, w io.Writer) error {
	out := io.MultiWriter(verifier.reset(), targetWriter{w})
	if v.objectKey == nil {
		if err := shards.read(ctx, exclude, func(b []byte) error { _, err := out.Write(b); return err }); err != nil {
			return err
		}
		return verifier.verify()
	}
	key, err := v.objectKey.OpenDataKey(p.WrappedKey, p.Number, [16]byte(p.StreamId))
	if err != nil {
		return err
	}
	defer key.Zero()
	opener := seal.NewOpener(key, [16]byte(p.StreamId), int64(p.Size), 0, int64(p.Size), out)
	if err := shards.read(ctx, exclude, opener.Write); err != nil {
		return err
	}
	if err := opener.Close(); err != nil {
		return err
	}
	return verifier.verify()
}

func readInlinePart(v *version, p *metapb.Part, verifier *partVerifier, w io.Writer) error {
	b := p.Inline
	if v.objectKey != nil {
		key, err := v.objectKey.OpenDataKey(p.WrappedKey, p.Number, [16]byte(p.StreamId))
		if err != nil {
			return err
		}
		defer key.Zero()
		if b, err = seal.OpenBytes(key, [16]byte(p.StreamId), bytes.Clone(b)); err != nil {
			return err
		}
	}
	_, _ = verifier.reset().Write(b)
	if err := verifier.verify(); err != nil {
		return err
	}
	_, err := targetWriter{w}.Write(b)
	return err
}

// targetError wraps an error that comes from the target rather than the shards.
type targetError struct{ error }

func (e targetError) Unwrap() error { return e.error }

func isTargetError(err error) bool {
	var t targetError
	return errors.As(err, &t)
}

// targetWriter wraps write errors in targetError.
type targetWriter struct{ w io.Writer }

func (t targetWriter) Write(b []byte) (int, error) {
	n, err := t.w.Write(b)
	if err != nil {
		err = targetError{err}
	}
	return n, err
}

// partVerifier compares the plaintext of a part or an object with the stored digests.
type partVerifier struct {
	md5      hash.Hash // nil if no MD5 is stored, or if the data is encrypted and therefore already authenticated
	wantMD5s []string  // acceptable MD5 values
	sum      hash.Hash // nil if no checksum is stored
	want     []byte
}

// newPartVerifier returns the verifier for part i. A single-part object stores its digests in the
// manifest rather than in the part.
func (v *version) newPartVerifier(i int) *partVerifier {
	m, p := v.manifest, v.manifest.Parts[i]
	c := &partVerifier{}
	if m.Envelope == nil && len(p.Etag) == 2*md5.Size {
		c.md5, c.wantMD5s = md5.New(), []string{p.Etag}
		if !m.Multipart && len(m.Parts) == 1 {
			c.wantMD5s = append(c.wantMD5s, m.Etag)
		}
		if !m.Multipart && len(m.Parts) > 1 { // the MD5 covers the whole object; see objectMD5
			c.md5 = nil
		}
	}
	if m.Envelope != nil && v.objectKey == nil {
		return c
	}
	switch {
	case len(p.Checksum.GetValue()) > 0:
		c.sum, c.want = p.Checksum.Algorithm.NewHash(), p.Checksum.Value
	case len(m.Parts) == 1 && m.Checksum.GetType() != metapb.Checksum_COMPOSITE:
		c.want = v.checksum()
		c.sum = m.Checksum.GetAlgorithm().NewHash()
	}
	if len(c.want) == 0 {
		c.sum = nil
	}
	return c
}

// objectMD5 returns the MD5 of the whole object, or "" if no such digest is stored.
func (v *version) objectMD5() string {
	if m := v.manifest; m.Envelope == nil && !m.Multipart && len(m.Parts) > 1 && len(m.Etag) == 2*md5.Size {
		return m.Etag
	}
	return ""
}

// reset clears the digests and returns a writer that updates them.
func (v *partVerifier) reset() io.Writer {
	all := []io.Writer{io.Discard}
	for _, h := range []hash.Hash{v.md5, v.sum} {
		if h != nil {
			h.Reset()
			all = append(all, h)
		}
	}
	return io.MultiWriter(all...)
}

func (v *partVerifier) verify() error {
	if v.sum != nil && !bytes.Equal(v.sum.Sum(nil), v.want) {
		return errChecksumMismatch
	}
	if v.md5 == nil {
		return nil
	}
	got := hex.EncodeToString(v.md5.Sum(nil))
	for _, right := range v.wantMD5s {
		if got == right {
			return nil
		}
	}
	return errChecksumMismatch
}

// checkShardsExist returns an error if any part of v has too few shards. It does not read the
// shards.
func (r *reader) checkShardsExist(ctx context.Context, v *version) error {
	for _, p := range v.manifest.Parts {
		if len(p.DataId) == 0 {
			continue
		}
		if err := r.searchShards(ctx, v, p, func([]*shardSet) error { return nil }); err != nil {
			return fmt.Errorf("part %d: %w", p.Number, err)
		}
	}
	return nil
}
