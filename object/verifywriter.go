package object

import (
	"bytes"
	"hash"
	"io"

	"holdfast/internal/buffer"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// verifyingWriter forwards an unencrypted object to w, but withholds the final write until the
// object's checksum has been verified. A client therefore never receives a complete response with
// corrupt data, even if the corruption occurred before the shard checksums were computed.
type verifyingWriter struct {
	w         io.Writer
	sum       hash.Hash
	want      []byte
	remaining int64 // bytes not yet written
	err       error

	// The fields below are used for composite checksums, which are computed over the part
	// checksums.
	composite  hash.Hash // nil unless the checksum is composite
	parts      []*metapb.Part
	partOffset uint64 // bytes of parts[0] written so far
}

// newVerifyingWriter returns a writer that verifies the version's data against its checksum. It
// returns nil for range reads and for objects without a checksum. It also returns nil for encrypted
// objects, which are verified by their authentication tags.
func (v *resolvedVersion) newVerifyingWriter(off, n int64, w io.Writer) *verifyingWriter {
	c := v.manifest.Checksum
	p := &verifyingWriter{w: w, sum: c.GetAlgorithm().NewHash(), want: c.GetValue(), remaining: n}
	if v.key != nil || off != 0 || n != v.Size || n == 0 || p.sum == nil || len(p.want) != p.sum.Size() {
		return nil
	}
	if c.Type == metapb.Checksum_COMPOSITE {
		if len(v.manifest.Parts) != int(c.Parts) {
			return nil
		}
		p.composite, p.parts = c.Algorithm.NewHash(), v.manifest.Parts
	}
	return p
}

// Write implements io.Writer.
func (w *verifyingWriter) Write(b []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	buffer.RaceRead(b)
	w.updateHash(b)
	if w.remaining -= int64(len(b)); w.remaining == 0 && !bytes.Equal(w.checksum(), w.want) {
		w.err = kind.New(kind.Corrupt, "the object's data does not match its stored checksum; retry the request later")
		return 0, w.err
	}
	return w.w.Write(b)
}

func (w *verifyingWriter) updateHash(b []byte) {
	for w.composite != nil && len(w.parts) > 0 && uint64(len(b)) >= w.parts[0].Size-w.partOffset {
		end := w.parts[0].Size - w.partOffset
		w.sum.Write(b[:end])
		w.composite.Write(w.sum.Sum(nil))
		w.sum.Reset()
		b, w.parts, w.partOffset = b[end:], w.parts[1:], 0
	}
	w.sum.Write(b)
	w.partOffset += uint64(len(b))
}

func (w *verifyingWriter) checksum() []byte {
	if w.composite != nil {
		return w.composite.Sum(nil)
	}
	return w.sum.Sum(nil)
}
