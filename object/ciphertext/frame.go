package ciphertext

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash"
	"io"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

const (
	lengthSize = 2
	crcSize    = 8
	// wrappedKeySize is the size of a wrapped data key. See package seal.
	wrappedKeySize = 61
	// maxBatchParts and maxBatchBytes limit the size of a request, because proxies may abort long
	// requests. A part larger than maxBatchBytes is not split.
	maxBatchParts = 500
	maxBatchBytes = 1 << 30
	// MaxBodySize is the maximum size of a request body: the largest part, with its overhead.
	MaxBodySize = maxPartSize + maxPartSize/1024
)

// partRecord returns a copy of p with only the fields that are transferred. It omits the ETag,
// which is never returned to clients once the upload is complete. The space saved lets a manifest
// of 10,000 parts hold the stream IDs, which differ from the data IDs at the receiver.
func partRecord(p *metapb.Part) *metapb.Part {
	return &metapb.Part{Number: p.Number, Size: p.Size, WrappedKey: p.WrappedKey, StreamId: p.StreamId, Checksum: p.Checksum}
}

// Part converts a stored part to the form that package seal uses.
func Part(p *metapb.Part) seal.Part {
	return seal.Part{Record: p.WrappedKey, Number: p.Number, StreamID: p.StreamId, Size: int64(p.Size)}
}

// VerifyParts checks the key records of the given parts. A sender must call it, because the receiver
// authenticates the records that it receives with its own binding key.
func VerifyParts(binder *seal.PartBinder, parts []*metapb.Part) error {
	for _, p := range parts {
		if err := binder.Verify(Part(p)); err != nil {
			return err
		}
	}
	return nil
}

// BodySize returns the total size of the frames of the given parts.
func BodySize(parts []*metapb.Part) (size int64) {
	for _, p := range parts {
		size += lengthSize + int64(proto.Size(partRecord(p))) + seal.SealedLen(int64(p.Size)) + crcSize
	}
	return size
}

// Batch returns the parts to send in the next request, starting at parts[skipped]. The receiver
// must already have the preceding parts.
func (d *Descriptor) Batch(parts []*metapb.Part, skipped int) []*metapb.Part {
	parts = parts[skipped:]
	size := uint64(0)
	for n, p := range parts {
		if size += p.Size; d.Multipart && n > 0 && (n == maxBatchParts || size > maxBatchBytes) {
			return parts[:n]
		}
	}
	return parts
}

// WriteFrame writes the frame of p to w. The function writeStream must write the part's ciphertext.
func WriteFrame(w io.Writer, p *metapb.Part, writeStream func(io.Writer) error) error {
	record, err := proto.Marshal(partRecord(p))
	if err != nil {
		return err
	}
	crc := metapb.Checksum_CRC64NVME.NewHash()
	out := io.MultiWriter(crc, w)
	if _, err := out.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(record))), record...)); err != nil {
		return err
	}
	if err := writeStream(out); err != nil {
		return err
	}
	_, err = w.Write(crc.Sum(nil))
	return err
}

// ReadFrame reads the start of the next frame, and returns the part's record and a reader of its
// ciphertext. That reader returns io.EOF only if the CRC matches, and kind.BadDigest otherwise. It
// must be read to the end before the next call. ReadFrame returns io.EOF after the last frame.
// The caller must pass the part to seal.PartBinder.Bind before it stores the part.
func ReadFrame(body io.Reader) (*metapb.Part, io.Reader, error) {
	crc := metapb.Checksum_CRC64NVME.NewHash()
	in := io.TeeReader(body, crc)
	var length [lengthSize]byte
	if _, err := io.ReadFull(in, length[:]); err != nil {
		return nil, nil, err
	}
	record := make([]byte, binary.BigEndian.Uint16(length[:]))
	if _, err := io.ReadFull(in, record); err != nil {
		return nil, nil, unexpectedEOF(err)
	}
	p := new(metapb.Part)
	if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(record, p) != nil || p.Number < 1 || p.Number > maxParts ||
		p.Size > maxPartSize || len(p.WrappedKey) != wrappedKeySize && !seal.IsMinIORecord(p.WrappedKey) ||
		len(p.StreamId) != id.Size || !isValidChecksum(p.Checksum) {
		return nil, nil, kind.New(kind.BadDigest, "malformed part record in SSE-C transfer")
	}
	return partRecord(p), &streamReader{body: body, crc: crc, number: p.Number, remaining: seal.SealedLen(int64(p.Size))}, nil
}

// streamReader reads the ciphertext of one frame, and then verifies the frame's CRC.
type streamReader struct {
	body      io.Reader
	crc       hash.Hash
	number    uint32
	remaining int64
	err       error
}

func (r *streamReader) Read(b []byte) (int, error) {
	if r.err == nil && r.remaining == 0 {
		r.err = r.verify()
	}
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.body.Read(b[:min(int64(len(b)), r.remaining)])
	r.crc.Write(b[:n])
	r.remaining -= int64(n)
	r.err = unexpectedEOF(err)
	return n, r.err
}

// verify returns io.EOF if the CRC matches.
func (r *streamReader) verify() error {
	// io.ReadFull would discard an error that accompanies the last bytes, such as a bad signature.
	want, err := io.ReadAll(io.LimitReader(r.body, crcSize))
	switch {
	case err != nil:
		return err
	case len(want) < crcSize:
		return io.ErrUnexpectedEOF
	case !bytes.Equal(want, r.crc.Sum(nil)):
		return kind.New(kind.BadDigest, "ciphertext checksum mismatch in part %d", r.number)
	}
	return io.EOF
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
