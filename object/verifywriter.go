package object

import (
	"bytes"
	"hash"
	"io"

	"holdfast/internal/kind"
	"holdfast/internal/racecheck"
	"holdfast/proto/metapb"
)

// verifyingWriter forwards an unencrypted object to w, but withholds the final write until the
// object's checksum has been verified. Corrupt data therefore never appears as a complete response,
// even if it was corrupted before its shards were checksummed.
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
func (f *resolvedVersion) newVerifyingWriter(off, n int64, w io.Writer) *verifyingWriter {
	c := f.manifest.Checksum
	p := &verifyingWriter{w: w, sum: c.GetAlgorithm().NewHash(), want: c.GetValue(), remaining: n}
	if f.key != nil || off != 0 || n != f.Size || n == 0 || p.sum == nil || len(p.want) != p.sum.Size() {
		return nil
	}
	if c.Type == metapb.Checksum_COMPOSITE {
		if len(f.manifest.Parts) != int(c.Parts) {
			return nil
		}
		p.composite, p.parts = c.Algorithm.NewHash(), f.manifest.Parts
	}
	return p
}

// Write implements io.Writer.
func (p *verifyingWriter) Write(b []byte) (int, error) {
	if p.err != nil {
		return 0, p.err
	}
	racecheck.Reads(b)
	p.updateHash(b)
	if p.remaining -= int64(len(b)); p.remaining == 0 && !bytes.Equal(p.checksum(), p.want) {
		p.err = kind.New(kind.Corrupt, "the object's data does not match its stored checksum; its shards are being checked, retry the request")
		return 0, p.err
	}
	return p.w.Write(b)
}

func (p *verifyingWriter) updateHash(b []byte) {
	for p.composite != nil && len(p.parts) > 0 && uint64(len(b)) >= p.parts[0].Size-p.partOffset {
		end := p.parts[0].Size - p.partOffset
		p.sum.Write(b[:end])
		p.composite.Write(p.sum.Sum(nil))
		p.sum.Reset()
		b, p.parts, p.partOffset = b[end:], p.parts[1:], 0
	}
	p.sum.Write(b)
	p.partOffset += uint64(len(b))
}

func (p *verifyingWriter) checksum() []byte {
	if p.composite != nil {
		return p.composite.Sum(nil)
	}
	return p.sum.Sum(nil)
}
