package object

import (
	"context"
	"io"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// Copy copies an object. The source and destination may be the same, for example to replace the
// object's metadata or SSE-C key. If such a copy leaves the stored data unchanged, the new version
// shares the existing data, and no data is read or written.
func (e *Engine) Copy(ctx context.Context, r CopyRequest) (PutResult, error) {
	// All attempts use the same version ID, because it may already have been sent to the client.
	// Reusing the ID is safe, because a conflict proves that the previous attempt was not applied.
	version, err := id.Random[id.Version](e.cfg.Rand)
	if err != nil {
		return PutResult{}, err
	}
	return retryConflicts(func() (PutResult, error) { return e.tryCopy(ctx, r, version) })
}

func (e *Engine) tryCopy(ctx context.Context, r CopyRequest, version id.Version) (PutResult, error) {
	src, err := e.openCopySource(ctx, r.Source, needBytes)
	if err == nil && r.needsLocalSource(src) {
		if local, localErr := e.openCopySource(ctx, r.Source, needLocalData); !kind.Is(localErr, kind.Full) {
			src, err = local, localErr
		}
	}
	if err != nil {
		return PutResult{}, err
	}
	defer src.key.Zero()
	if !r.Replace {
		r.Headers, r.Metadata = src.Headers, src.Metadata
	}
	if !r.ReplaceTags {
		r.Tags = src.Tags
	}
	t, err := e.resolveTarget(ctx, r.Bucket, r.Key)
	if err != nil {
		return PutResult{}, err
	}
	var p Preview
	preview := func(t target) error {
		p = Preview{VersionID: formatNewVersionID(version[:], t.versioning), SourceVersionID: src.VersionID, SSE: r.SSE}
		// AWS returns the "null" version ID for CopyObject, but not for PutObject.
		if t.versioning == metapb.Versioning_SUSPENDED {
			p.VersionID = nullVersion
		}
		return r.OnPreview.report(p)
	}
	if err := preview(t); err != nil {
		return PutResult{}, err
	}
	copyFunc := e.copyData
	if r.canShareData(t, src) {
		copyFunc = e.copyMetadataOnly
	}
	res, err := copyFunc(ctx, t, src, r, version, preview)
	res.SourceVersionID = src.VersionID
	if err == nil {
		res.VersionID = p.VersionID
	}
	return res, err
}

// openCopySource looks up the source of a copy and checks its permissions and conditions. The
// caller must zero the returned key.
func (e *Engine) openCopySource(ctx context.Context, s CopySource, access sourceAccess) (resolvedVersion, error) {
	src, err := e.findVersion(ctx, s.Bucket, s.Key, s.VersionID, s.Customer, &metapb.GetVersion{}, access)
	if kind.Is(err, kind.MethodNotAllowed) && src.DeleteMarker {
		err = kind.New(kind.InvalidRequest, "The source of a copy request may not specifically refer to a delete marker by version id.")
	}
	if err != nil {
		return resolvedVersion{}, err
	}
	if s.Authorize != nil {
		err = s.Authorize(&src.Info)
	}
	if err == nil {
		err = s.Condition.checkCopySource(src.Info)
	}
	if err == nil {
		err = e.loadManagedKey(ctx, &src)
	}
	if err != nil {
		src.key.Zero()
		return resolvedVersion{}, err
	}
	return src, nil
}

func (r CopyRequest) encryption() encryptionSpec { return encryptionSpec{r.Customer, r.SSE} }

// canShareData reports whether the copy can reference the data of the source instead of rewriting
// it.
func (r CopyRequest) canShareData(t target, src resolvedVersion) bool {
	return src.remote == nil && src.isVersionOf(t) && r.encryption().usesSameMethod(src.manifest.Envelope) && (r.ChecksumAlgorithm == metapb.Checksum_NONE || r.ChecksumAlgorithm == src.checksumAlgorithm())
}

// needsLocalSource reports whether to import the data of src first, so that the copy can share it.
// A copy of an object onto itself then keeps its ETag and parts, and has no size limit.
func (r CopyRequest) needsLocalSource(src resolvedVersion) bool {
	return src.remote != nil && len(src.remote.Parts) > 0 && r.Bucket == src.Bucket && r.Key == src.Key &&
		src.Sealed == (r.Customer != nil) && src.SSE.Method == r.SSE.Method
}

func (v resolvedVersion) isVersionOf(t target) bool {
	return t.bucket == v.bucket && t.key == v.target.key
}

// sourceCondition returns the condition that keeps a copy of an object onto itself from undoing a
// concurrent key rotation. It returns nil if the copy needs no condition, or if some nodes do not
// support it. An imported version without data may get an envelope during the copy.
func (e *Engine) sourceCondition(t target, src resolvedVersion, r *CopyRequest) *metapb.SourceCondition {
	m := src.manifest
	if !src.isVersionOf(t) || m.Envelope == nil && m.Origin == nil || e.catalog.protocolLevel() < release.AtomicRotation {
		return nil
	}
	return &metapb.SourceCondition{VersionId: m.VersionId, Salt: m.Envelope.GetSalt(), Current: r.Source.VersionID == ""}
}

func (v resolvedVersion) checksumAlgorithm() metapb.Checksum_Algorithm {
	return v.manifest.GetChecksum().GetAlgorithm()
}

// copyMetadataOnly commits a version that shares the parts of the source but has a new envelope and
// new metadata. The command omits the parts, because 10,000 parts and their placements would be too
// large. The metadata group copies them from the source instead.
func (e *Engine) copyMetadataOnly(ctx context.Context, t target, src resolvedVersion, r CopyRequest, version id.Version, beforeCommit func(target) error) (_ PutResult, err error) {
	old := src.manifest
	m := newManifest(version, r.Attributes, old.Parts[0])
	m.Parts, m.Size, m.Etag, m.Multipart, m.Checksum = nil, old.Size, old.Etag, old.Multipart, old.Checksum
	m.ModifiedMs = e.cfg.Now().UnixMilli()
	if src.key != nil {
		if m.Envelope, err = e.wrapObjectKey(ctx, src.key, r.encryption(), t, version); err != nil {
			return PutResult{}, err
		}
	}
	if t, err = e.refreshTarget(ctx, t, r.Events); err != nil {
		return PutResult{}, err
	}
	t.admission.key = r.Customer
	if err := beforeCommit(t); err != nil {
		return PutResult{}, err
	}
	res, err := e.commitVersion(ctx, t, m, &metapb.PutVersion{Condition: r.Condition.toProto(), IfSource: e.sourceCondition(t, src, &r),
		Versioning: t.versioning, ShareFrom: old.VersionId}, nil)
	res.Checksum = src.Checksum
	return res, err
}

func (e *Engine) copyData(ctx context.Context, t target, src resolvedVersion, r CopyRequest, version id.Version, beforeCommit func(target) error) (PutResult, error) {
	if src.Size > MaxPutSize {
		return PutResult{}, kind.New(kind.InvalidRequest, "The specified copy source is larger than the maximum allowable size for a copy source: %d", int64(MaxPutSize))
	}
	algorithm := r.ChecksumAlgorithm
	if algorithm == metapb.Checksum_NONE {
		algorithm = src.checksumAlgorithm()
	}
	body := e.reader.newSourcePipe(ctx, src, 0, src.Size)
	defer body.Close()
	return e.putVersion(ctx, PutRequest{Bucket: r.Bucket, Key: r.Key, Body: body, Size: src.Size, Customer: r.Customer, SSE: r.SSE,
		Condition: r.Condition, Attributes: r.Attributes, Checksum: newChecksumRequest(algorithm), Events: r.Events}, version, e.sourceCondition(t, src, &r), beforeCommit)
}

// newChecksumRequest returns a Checksum that requests the given algorithm and has no expected
// value. It returns nil if the algorithm is NONE.
func newChecksumRequest(algorithm metapb.Checksum_Algorithm) *Checksum {
	if algorithm == metapb.Checksum_NONE {
		return nil
	}
	return &Checksum{Algorithm: algorithm, Type: metapb.Checksum_FULL_OBJECT}
}

// newSourcePipe returns a reader for a byte range of src. Close stops the reading goroutine and
// waits for it to exit, so that the caller can safely zero the source key.
func (dr *dataReader) newSourcePipe(ctx context.Context, src resolvedVersion, off, n int64) io.ReadCloser {
	return startSourcePipe(func(w io.Writer) error {
		_, err := dr.streamObject(ctx, src, off, n, w)
		return err
	})
}

// startSourcePipe runs write in a new goroutine, and returns a reader for its output and its error.
func startSourcePipe(write func(io.Writer) error) *sourcePipe {
	r, w := io.Pipe()
	p := &sourcePipe{PipeReader: r, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		defer func() {
			if v := recover(); v != nil {
				w.CloseWithError(kind.New(kind.Unknown, "object: panic while reading copy source: %v", v))
			}
		}()
		w.CloseWithError(write(w))
	}()
	return p
}

type sourcePipe struct {
	*io.PipeReader
	done chan struct{}
}

func (p *sourcePipe) Close() error {
	err := p.PipeReader.Close()
	<-p.done
	return err
}
