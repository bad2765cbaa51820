package object

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/multimd5"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// dataWriter stores request bodies as shards or inline data. It never accesses the metadata.
type dataWriter struct {
	cfg *Config
	md5 multimd5.Pool
}

// bodySpec describes a request body and how to store it.
type bodySpec struct {
	group      uint32
	number     uint32 // part number
	body       io.Reader
	size       int64 // plaintext bytes
	contentMD5 []byte
	checksum   *Checksum
	objectKey  *seal.ObjectKey // nil if unencrypted
	etagIsMD5  bool            // the ETag is the MD5 of the body
	needMD5    bool            // the caller needs the MD5 even if it is not the ETag
	onlyPart   bool            // this is the only part, so its checksum is stored on the object
	combine    bool            // also compute a CRC64NVME, from which the object checksum is derived
}

// storedPart is the result of storing a body: the part record and any requested plaintext
// checksums.
type storedPart struct {
	part *metapb.Part
	sum  []byte    // raw checksum bytes
	md5  []byte    // plaintext MD5, if computed
	end  time.Time // when the last byte was read; no shard of the part was durable before this time
}

// maxCommitDelay is the longest time allowed between reading the last byte of a body and proposing
// the record that references its shards.
//
// The orphan sweep deletes shards that are unreferenced in two checks 15 minutes apart
// (sweepInterval in package repair). A commit after that would reference deleted shards. A write
// must therefore fail if slow drives or a paused process delay it for too long. The remainder of
// the 15 minutes is left for the proposal to complete.
const maxCommitDelay = 5 * time.Minute

// checkCommitDeadline returns an error if it is too late to commit the part, because the orphan
// sweep might delete its shards first.
func (stored storedPart) checkCommitDeadline() error {
	now := time.Now()
	// Check both clocks. The monotonic clock stops while a virtual machine is paused, and the wall
	// clock can be set back.
	if elapsed := max(now.Sub(stored.end), now.Round(0).Sub(stored.end.Round(0))); stored.part.Placement == nil || elapsed <= maxCommitDelay {
		return nil
	}
	return kind.New(kind.Unavailable, "the upload timed out before it could be committed; retry the request")
}

// storeBody writes a body to shards, or inline in the part record if it is small. On error it
// deletes any shards it has written.
func (dw *dataWriter) storeBody(ctx context.Context, spec bodySpec) (storedPart, error) {
	w := partWriter{
		bodySpec: spec,
		digests:  dw.newDigests(spec.etagIsMD5 || spec.needMD5 || spec.contentMD5 != nil, spec.combine, spec.checksum),
		src:      &exactReader{src: spec.body, remaining: spec.size},
		part:     &metapb.Part{Number: spec.number, Size: uint64(spec.size), ModifiedMs: dw.cfg.Now().UnixMilli()},
		length:   spec.size,
	}
	defer w.digests.release()
	if spec.objectKey != nil {
		w.length = seal.SealedLen(spec.size)
	}
	err := dw.writePartData(ctx, &w)
	if err == nil {
		err = w.finalizePart(dw.cfg.Rand)
	}
	w.dataKey.Zero()
	if err != nil {
		dw.discardShards(ctx, w.part)
		return storedPart{}, err
	}
	return storedPart{part: w.part, sum: w.sum, md5: w.md5, end: w.src.end}, nil
}

// partWriter holds the state of one storeBody call.
type partWriter struct {
	bodySpec
	digests *digests
	src     *exactReader
	dataKey *seal.DataKey
	part    *metapb.Part
	length  int64 // number of bytes to store, including encryption overhead
	sum     []byte
	md5     []byte
}

func (dw *dataWriter) writePartData(ctx context.Context, w *partWriter) error {
	// While a drive is full, even small bodies are written as shards: shards can be placed on
	// drives with free space, whereas inline data must go to the drives that hold the metadata
	// replicas.
	//
	// An empty body is always inlined. The encrypting reader would never read from it, so the
	// signature and checksum verification at EOF would be skipped.
	if w.size == 0 || w.length <= int64(dw.cfg.inlineLimit) && !dw.cfg.Placer.Full() {
		stream, err := id.Random[id.Data](dw.cfg.Rand)
		if err != nil {
			return err
		}
		return dw.writeInline(w, stream)
	}
	data, err := id.NewData(w.group, dw.cfg.Now(), dw.cfg.Rand)
	if err != nil {
		return err
	}
	return dw.writeShards(ctx, w, data)
}

// initStream sets the part's stream ID and, if the object is encrypted, generates a data key bound
// to that stream.
func (w *partWriter) initStream(stream [16]byte, rand io.Reader) error {
	w.part.StreamId = stream[:]
	if w.objectKey == nil {
		return nil
	}
	var err error
	w.dataKey, w.part.WrappedKey, err = w.objectKey.NewDataKey(w.number, stream, rand)
	return err
}

func (dw *dataWriter) writeInline(w *partWriter, stream [16]byte) error {
	if err := w.initStream(stream, dw.cfg.Rand); err != nil {
		return err
	}
	plain := make([]byte, w.size, max(w.length, 1))
	if _, err := io.ReadFull(w.src, plain); err != nil {
		return classifyBodyError(err)
	}
	if w.size == 0 {
		if err := w.src.expectEOF(); err != nil {
			return classifyBodyError(err)
		}
	}
	if w.digests != nil {
		w.digests.write(plain)
	}
	w.part.Inline = plain
	if w.dataKey != nil {
		var err error
		if w.part.Inline, err = seal.SealBytes(w.dataKey, stream, plain); err != nil {
			return err
		}
	}
	return nil
}

func (dw *dataWriter) writeShards(ctx context.Context, w *partWriter, data id.Data) error {
	if err := w.initStream(data, dw.cfg.Rand); err != nil {
		return err
	}
	w.src.prefetch()
	spec := dw.newPutSpec(data, w.length)
	// If too few drives are known to be writable already, fail before the client sends the body.
	spec.KeepPartial = hasQuorum(spec)
	var src io.Reader = w.src
	switch {
	case w.dataKey != nil:
		// Compute the digests while reading the plaintext, because encryption overwrites it in
		// place.
		if w.digests != nil {
			w.src.onRead = w.digests.write
		}
		src = seal.NewSealReader(w.dataKey, data, w.src, w.size)
	case w.digests != nil:
		// Unencrypted blocks are never modified, so they can be hashed while they are encoded and
		// written. This helps because MD5 is the slowest step.
		spec.Inspect = w.digests.write
	}
	drives, err := dw.cfg.Shards.Put(ctx, spec, src)
	if partial, ok := errors.AsType[*fanout.PartialError](err); ok {
		spec, drives, err = dw.rewriteShards(ctx, w, partial)
	}
	switch {
	case err == nil:
	case w.src.err != nil:
		return classifyBodyError(w.src.err)
	case !hasQuorum(spec) && dw.cfg.Placer.Full():
		return kind.Wrap(kind.Full, err, "too few drives have free space; delete objects or add capacity")
	default:
		return err
	}
	w.part.DataId = spec.Data[:]
	w.part.Placement = &metapb.Placement{
		Layout: erasure.Layout{Scheme: spec.Scheme, BlockLen: spec.BlockLen, Length: w.length}.Proto(),
		Drives: encodeDrives(drives),
	}
	return dw.dropRemovedDrives(w.part.Placement, drives, spec.Scheme.M-spec.Margin)
}

// newPutSpec chooses the scheme and the drives for data of the given stored length.
func (dw *dataWriter) newPutSpec(data id.Data, length int64) fanout.PutSpec {
	spec := fanout.PutSpec{Data: data, Length: length}
	// A node can become unreachable after the scheme has been chosen and before the drives are. The
	// second pass then chooses a scheme that fits the remaining drives.
	for range 2 {
		spec.Scheme = dw.cfg.SchemeFor(length)
		spec.Margin = min(1, spec.Scheme.M)
		if spec.Drives, spec.Spares = dw.cfg.Placer.Place(data, spec.Scheme.Shards()); hasQuorum(spec) {
			break
		}
	}
	spec.BlockLen = dw.cfg.Shards.BlockLen(spec.Scheme)
	return spec
}

// hasQuorum reports whether spec assigns drives to enough shards for the write to succeed.
func hasQuorum(spec fanout.PutSpec) bool {
	return countMissingDrives(spec.Drives) <= spec.Scheme.M-spec.Margin
}

// dropRemovedDrives clears the entries of p for drives that left the cluster during the write. A
// write can take hours, so such a drive may already be drained and unplugged, and the new shards
// would never be moved off it. The missing shards are queued for repair when the record is
// committed.
func (dw *dataWriter) dropRemovedDrives(p *metapb.Placement, drives []id.Drive, maxMissing int) error {
	var removed []int
	for i, d := range drives {
		if !d.IsZero() && dw.cfg.Placer.IsRetiredOrLost(d) {
			removed = append(removed, i)
		}
	}
	if len(removed) > 0 && countMissingDrives(drives)+len(removed) > maxMissing {
		return kind.New(kind.Unavailable, "too many drives were retired or lost during the write; retry the request")
	}
	for _, i := range removed {
		p.Drives[i] = nil
	}
	return nil
}

// countMissingDrives returns the number of shards that have no drive.
func countMissingDrives(drives []id.Drive) (n int) {
	for _, d := range drives {
		if d.IsZero() {
			n++
		}
	}
	return n
}

// finalizePart verifies the digests and stores the ETag and checksum in the part record.
func (w *partWriter) finalizePart(rand io.Reader) error {
	md5sum, sum, err := w.digests.verify(w.contentMD5, w.checksum)
	if err != nil {
		return err
	}
	w.sum, w.md5 = sum, md5sum
	if w.etagIsMD5 {
		w.part.Etag = hex.EncodeToString(md5sum)
	} else if w.part.Etag, err = randomETag(rand); err != nil {
		return err
	}
	if sum == nil || w.onlyPart {
		return nil
	}
	c := &metapb.Checksum{Algorithm: w.checksum.Algorithm, Type: metapb.Checksum_FULL_OBJECT}
	w.part.Checksum = c
	if c.Value, c.Sealed, err = encodeChecksum(w.dataKey, checksumLabel, sum, rand); err != nil || !w.combine {
		return err
	}
	plain, sealed, err := encodeChecksum(w.dataKey, combineLabel, w.digests.crc.Sum(nil), rand)
	c.Crc64Nvme = append(plain, sealed...) // exactly one is set
	return err
}

// These labels distinguish encrypted checksums from other values encrypted under the same key.
const (
	checksumLabel = "checksum"
	combineLabel  = "crc64nvme"
)

// randomETag returns an ETag for an encrypted object that reveals nothing about the plaintext.
func randomETag(rand io.Reader) (string, error) {
	v, err := id.Random[id.Version](rand)
	return v.String(), err
}

// discardShards deletes the shards of parts that no version will reference.
func (dw *dataWriter) discardShards(ctx context.Context, parts ...*metapb.Part) {
	for _, p := range parts {
		if p == nil || p.Placement == nil {
			continue
		}
		if ref, err := shardRefForPart(p); err == nil {
			dw.cfg.Shards.Discard(ctx, ref.Data, ref.Drives)
		} else {
			dw.cfg.Logger.Warn("cannot delete the shards of a failed write; they will be removed later", "data", fmt.Sprintf("%x", p.DataId), "error", err)
		}
	}
}

// keepOrDiscard returns err, or else the error from checkCommitDeadline for any of the parts. If it
// returns an error, it has deleted the shards of all parts.
func (dw *dataWriter) keepOrDiscard(ctx context.Context, err error, stored ...storedPart) error {
	for i := 0; i < len(stored) && err == nil; i++ {
		err = stored[i].checkCommitDeadline()
	}
	for i := 0; i < len(stored) && err != nil; i++ {
		dw.discardShards(ctx, stored[i].part)
	}
	return err
}

// encodeDrives converts drive IDs to their stored form, in which an empty entry marks a missing
// shard.
func encodeDrives(drives []id.Drive) [][]byte {
	out := make([][]byte, len(drives))
	for i := range drives {
		if !drives[i].IsZero() {
			out[i] = drives[i][:]
		}
	}
	return out
}

// classifyBodyError assigns an error kind to a body read error, distinguishing a truncated body
// from other failures.
func classifyBodyError(err error) error {
	switch {
	case kind.Of(err) != kind.Unknown:
		return err
	case errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF):
		return kind.Wrap(kind.IncompleteBody, err, "You did not provide the number of bytes specified by the Content-Length HTTP header")
	case errors.Is(err, context.Canceled):
		return kind.Wrap(kind.Canceled, err, "client disconnected")
	}
	return kind.Wrap(kind.IncompleteBody, err, "cannot read the request body")
}

// exactReader reads a fixed number of bytes from src. Before it returns the last bytes, it reads
// src to EOF. This is needed because readers that verify signatures and digests report failures
// only at EOF, and a caller that knows the length would stop before that. After an error, every
// Read returns the same error.
type exactReader struct {
	src       io.Reader
	remaining int64
	onRead    func([]byte) // called with all bytes in order; may be nil
	err       error
	end       time.Time // when the last bytes were returned
}

func (r *exactReader) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	if r.remaining == 0 {
		return 0, io.EOF
	}
	if int64(len(p)) > r.remaining {
		p = p[:r.remaining]
	}
	n, err := r.src.Read(p)
	r.remaining -= int64(n)
	if n > 0 && r.onRead != nil {
		r.onRead(p[:n])
	}
	switch {
	case r.remaining == 0 && (err == nil || errors.Is(err, io.EOF)):
		if err == nil {
			err = r.expectEOF()
		} else {
			err = nil
		}
	case errors.Is(err, io.EOF):
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		r.err = err
		return 0, err
	}
	if r.remaining == 0 {
		r.end = time.Now()
	}
	return n, nil
}

// expectEOF checks that src has no more data and ends without an error.
func (r *exactReader) expectEOF() error {
	var one [1]byte
	switch n, err := r.src.Read(one[:]); {
	case n > 0:
		return kind.New(kind.InvalidRequest, "the body is longer than its declared length")
	case err == nil || errors.Is(err, io.EOF):
		return nil
	default:
		return err
	}
}
