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

var errWrongBytes = errors.New("checksum mismatch with every combination of shards")

// reader reads versions from their shards.
type reader struct {
	stripes *stripes
}

// readPart writes the plaintext of part i to w. If v is encrypted and its key is unavailable, it
// writes the ciphertext.
func (r *reader) part(ctx context.Context, v *version, i int, w Sink) error {
	p := v.manifest.Parts[i]
	check := v.checkOf(i)
	if len(p.DataId) == 0 {
		return inlined(v, p, check, w)
	}
	length := int64(p.Size)
	if v.manifest.Envelope != nil {
		length = seal.SealedLen(length)
	}
	of, err := id.FromBytes[id.Data](p.DataId)
	if err != nil {
		return err
	}
	d, err := r.stripes.find(of, length)
	if err != nil {
		return err
	}
	begin, err := w.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	var first error
	for _, avoid := range d.choices() {
		err := r.try(ctx, v, p, d, avoid, check, w)
		if err == nil || ctx.Err() != nil || isTargets(err) || errors.Is(err, errTooWrong) {
			return err
		}
		if first == nil {
			first = err
		}
		if _, err := w.Seek(begin, io.SeekStart); err != nil {
			return err
		}
		if err := w.Truncate(begin); err != nil {
			return err
		}
	}
	return first
}

// tryReadPart reads and verifies a part without using the shards in exclude.
func (r *reader) try(ctx context.Context, v *version, p *metapb.Part, d *data, avoid []int, check *check, w io.Writer) error {
	out := io.MultiWriter(check.begin(), targets{w})
	if v.object == nil {
		if err := d.read(ctx, avoid, func(b []byte) error { _, err := out.Write(b); return err }); err != nil {
			return err
		}
		return check.end()
	}
	key, err := v.object.OpenDataKey(p.WrappedKey, p.Number, [16]byte(p.StreamId))
	if err != nil {
		return err
	}
	defer key.Zero()
	opener := seal.NewOpener(key, [16]byte(p.StreamId), int64(p.Size), 0, int64(p.Size), out)
	if err := d.read(ctx, avoid, opener.Write); err != nil {
		return err
	}
	if err := opener.Close(); err != nil {
		return err
	}
	return check.end()
}

func inlined(v *version, p *metapb.Part, check *check, w io.Writer) error {
	b := p.Inline
	if v.object != nil {
		key, err := v.object.OpenDataKey(p.WrappedKey, p.Number, [16]byte(p.StreamId))
		if err != nil {
			return err
		}
		defer key.Zero()
		if b, err = seal.OpenBytes(key, [16]byte(p.StreamId), bytes.Clone(b)); err != nil {
			return err
		}
	}
	_, _ = check.begin().Write(b)
	if err := check.end(); err != nil {
		return err
	}
	_, err := targets{w}.Write(b)
	return err
}

// targetError wraps an error that comes from the target rather than the shards.
type targetError struct{ error }

func (e targetError) Unwrap() error { return e.error }

func isTargets(err error) bool {
	var t targetError
	return errors.As(err, &t)
}

// targetWriter wraps write errors in targetError.
type targets struct{ w io.Writer }

func (t targets) Write(b []byte) (int, error) {
	n, err := t.w.Write(b)
	if err != nil {
		err = targetError{err}
	}
	return n, err
}

// partVerifier compares the plaintext of a part or an object with the stored digests.
type check struct {
	md5   hash.Hash // nil if no MD5 is stored, or the data is encrypted and thus authenticated
	right []string  // acceptable MD5 values
	sum   hash.Hash // nil if no checksum is stored
	want  []byte
}

// newPartVerifier returns the verifier for part i. A single-part object stores its digests in the
// manifest rather than in the part.
func (v *version) checkOf(i int) *check {
	m, p := v.manifest, v.manifest.Parts[i]
	c := &check{}
	if m.Envelope == nil && len(p.Etag) == 2*md5.Size {
		c.md5, c.right = md5.New(), []string{p.Etag}
		if !m.Multipart && len(m.Parts) == 1 {
			c.right = append(c.right, m.Etag)
		}
		if !m.Multipart && len(m.Parts) > 1 { // the MD5 covers the whole object; see objectMD5
			c.md5 = nil
		}
	}
	if m.Envelope != nil && v.object == nil {
		return c
	}
	switch {
	case len(p.Checksum.GetValue()) > 0:
		c.sum, c.want = p.Checksum.Algorithm.NewHash(), p.Checksum.Value
	case len(m.Parts) == 1 && m.Checksum.GetType() != metapb.Checksum_COMPOSITE:
		c.want = v.sum()
		c.sum = m.Checksum.GetAlgorithm().NewHash()
	}
	if len(c.want) == 0 {
		c.sum = nil
	}
	return c
}

// objectMD5 returns the MD5 of all parts concatenated, or "" if it is not stored.
func (v *version) wholeMD5() string {
	if m := v.manifest; m.Envelope == nil && !m.Multipart && len(m.Parts) > 1 && len(m.Etag) == 2*md5.Size {
		return m.Etag
	}
	return ""
}

// reset clears the digests and returns a writer that updates them.
func (c *check) begin() io.Writer {
	all := []io.Writer{io.Discard}
	for _, h := range []hash.Hash{c.md5, c.sum} {
		if h != nil {
			h.Reset()
			all = append(all, h)
		}
	}
	return io.MultiWriter(all...)
}

func (c *check) end() error {
	if c.sum != nil && !bytes.Equal(c.sum.Sum(nil), c.want) {
		return errWrongBytes
	}
	if c.md5 == nil {
		return nil
	}
	got := hex.EncodeToString(c.md5.Sum(nil))
	for _, right := range c.right {
		if got == right {
			return nil
		}
	}
	return errWrongBytes
}

// checkShardsExist returns an error if any part of v has too few shards. It does not read the
// shards.
func (r *reader) there(v *version) error {
	for _, p := range v.manifest.Parts {
		if len(p.DataId) == 0 {
			continue
		}
		length := int64(p.Size)
		if v.manifest.Envelope != nil {
			length = seal.SealedLen(length)
		}
		if _, err := r.stripes.find(id.Data(p.DataId), length); err != nil {
			return fmt.Errorf("part %d: %w", p.Number, err)
		}
	}
	return nil
}
