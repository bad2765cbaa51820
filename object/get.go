package object

import (
	"context"
	"io"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// resolvedVersion is a version that has been looked up for reading.
type resolvedVersion struct {
	target
	manifest *metapb.Manifest
	key      *seal.ObjectKey // nil if unencrypted; for server-managed keys, nil until loadManagedKey is called
	Info                     // an encrypted checksum is omitted until the key is loaded

	remote  *RemoteObject   // set if the data is read from another store
	corrupt *corruptDataIDs // if not nil, collects the IDs of data that reads find to be corrupt
}

// Head returns the metadata of a version. It checks the SSE-C key and the conditions in the same
// way as Get.
func (e *Engine) Head(ctx context.Context, r GetRequest) (*Reader, error) {
	reader, err := e.openReader(ctx, r, &metapb.GetVersion{WithoutParts: r.PartNumber == 0 && !r.WithParts, PlaceTo: 1}, r.Checksums || r.WithParts)
	if err != nil {
		return reader, err
	}
	reader.Close()
	reader.body = nil
	return reader, nil
}

// Get opens an object, or a byte range of an object, for reading. Some errors are returned together
// with a closed Reader that holds the object's Info. This happens if the version is a delete
// marker, or if the error is kind.NotModified, kind.PreconditionFailed or kind.InvalidRange.
func (e *Engine) Get(ctx context.Context, r GetRequest) (*Reader, error) {
	q := &metapb.GetVersion{}
	if rg := r.Range; rg != nil && !rg.IsSuffix && rg.Last >= rg.First && rg.First >= 0 {
		q.PlaceFrom, q.PlaceTo = uint64(rg.First), uint64(rg.Last)+1
	}
	return e.openReader(ctx, r, q, true)
}

// openReader looks up a version and selects the requested bytes. It calls the KMS only if
// needPlaintext is set.
func (e *Engine) openReader(ctx context.Context, r GetRequest, query *metapb.GetVersion, needPlaintext bool) (*Reader, error) {
	access := needBytes
	if r.PartNumber > 0 || r.WithParts {
		access = needParts
	}
	f, err := e.findVersion(ctx, r.Bucket, r.Key, r.VersionID, r.Customer, query, access)
	if err != nil && f.DeleteMarker {
		return &Reader{Info: f.Info}, err
	}
	if err != nil {
		return nil, err
	}
	if err := r.Condition.check(f.Info); err != nil {
		f.key.Zero()
		return &Reader{Info: f.Info}, err
	}
	if needPlaintext {
		if err := e.loadManagedKey(ctx, &f); err != nil {
			return nil, err
		}
	}
	reader := &Reader{Info: f.Info, Length: f.Size, key: f.key}
	if err := reader.selectBytes(f.manifest, r); err != nil {
		f.key.Zero()
		return &Reader{Info: f.Info}, err
	}
	reader.body = func(ctx context.Context, w io.Writer) (int64, error) {
		return e.reader.streamObject(ctx, f, reader.First, reader.Length, w)
	}
	return reader, nil
}

// WriteTo writes the selected bytes to w and returns the number of bytes written.
func (r *Reader) WriteTo(ctx context.Context, w io.Writer) (int64, error) {
	if r.body == nil {
		return 0, nil
	}
	return r.body(ctx, w)
}

// Close zeroes the object's encryption key.
func (r *Reader) Close() { r.key.Zero() }

// selectBytes sets the byte range of r from the range or part number in the request.
func (r *Reader) selectBytes(m *metapb.Manifest, req GetRequest) error {
	if req.WithParts {
		if err := r.fillPartList(m); err != nil {
			return err
		}
	}
	switch {
	case req.PartNumber > 0:
		return r.selectPart(m, req.PartNumber)
	case req.Range == nil:
		return nil
	}
	first, length, err := req.Range.resolve(r.Size)
	if err != nil {
		return err
	}
	r.First, r.Length, r.Ranged = first, length, true
	return nil
}

func (r *Reader) selectPart(m *metapb.Manifest, number int) error {
	if !m.Multipart {
		if number == 1 {
			r.Ranged = true
			return nil
		}
		return kind.New(kind.InvalidPartNumber, "The requested partnumber is not satisfiable")
	}
	var off int64
	for _, p := range m.Parts {
		if int(p.Number) == number {
			r.First, r.Length, r.Ranged = off, int64(p.Size), true
			sum, err := decodePartChecksum(p, r.key)
			r.Checksum = partChecksumValue(m, p, sum)
			return err
		}
		off += int64(p.Size)
	}
	return kind.New(kind.InvalidPartNumber, "The requested partnumber is not satisfiable")
}

// partChecksumValue returns the checksum of a part, labeled with the checksum type of its object.
// It returns nil if sum is nil.
func partChecksumValue(m *metapb.Manifest, p *metapb.Part, sum []byte) *ChecksumValue {
	if sum == nil {
		return nil
	}
	v := newChecksumValue(&metapb.Checksum{Algorithm: p.Checksum.Algorithm}, sum)
	v.Type = m.Checksum.GetType()
	return v
}

// fillPartList sets r.PartList if the object is multipart.
func (r *Reader) fillPartList(m *metapb.Manifest) error {
	if !m.Multipart {
		return nil
	}
	r.PartList = make([]PartInfo, len(m.Parts))
	for i, p := range m.Parts {
		sum, err := decodePartChecksum(p, r.key)
		if err != nil {
			return err
		}
		r.PartList[i] = PartInfo{Number: int(p.Number), ETag: p.Etag, Size: int64(p.Size), Modified: lastModifiedTime(p.ModifiedMs), Checksum: partChecksumValue(m, p, sum)}
	}
	return nil
}

var errRangeNotSatisfiable = kind.New(kind.InvalidRange, "The requested range is not satisfiable")

// resolve converts the range to an offset and length within an object of the given size.
func (r *Range) resolve(size int64) (first, length int64, err error) {
	if r.IsSuffix {
		if r.Suffix <= 0 || size == 0 {
			return 0, 0, errRangeNotSatisfiable
		}
		n := min(r.Suffix, size)
		return size - n, n, nil
	}
	if r.First < 0 || r.First >= size {
		return 0, 0, errRangeNotSatisfiable
	}
	last := size - 1
	if r.Last >= 0 && r.Last < last {
		last = r.Last
	}
	if last < r.First {
		return 0, 0, errRangeNotSatisfiable
	}
	return r.First, last - r.First + 1, nil
}

// findVersion looks up a version in its metadata group. For an SSE-C object, it returns no
// information unless customerKey is correct. If the object uses a server-managed key, its object
// key stays wrapped until loadManagedKey is called. For a delete marker, findVersion returns the
// Info along with the error.
func (e *Engine) findVersion(ctx context.Context, bucket, key, version string, customerKey *seal.CustomerKey, query *metapb.GetVersion, access sourceAccess) (resolvedVersion, error) {
	t, err := e.resolveTarget(ctx, bucket, key)
	if err != nil {
		return resolvedVersion{}, err
	}
	from, to := query.PlaceFrom, query.PlaceTo
	m, err := e.queryVersion(ctx, t, version, query)
	if err != nil {
		if m != nil {
			return resolvedVersion{Info: infoFromManifest(t, m)}, err
		}
		return resolvedVersion{}, err
	}
	if m.Origin != nil {
		query.PlaceFrom, query.PlaceTo = from, to // restore the range for the second query
		return e.resolveRemoteVersion(ctx, t, m, customerKey, query, access)
	}
	return e.resolveLocalVersion(ctx, t, m, customerKey)
}

// resolveLocalVersion returns the resolvedVersion for a manifest whose data is stored in this
// cluster.
func (e *Engine) resolveLocalVersion(ctx context.Context, t target, m *metapb.Manifest, customerKey *seal.CustomerKey) (resolvedVersion, error) {
	f := resolvedVersion{target: t, manifest: m, Info: infoFromManifest(t, m)}
	if f.SSE.Method == 0 || customerKey != nil {
		if err := e.loadObjectKey(ctx, &f, customerKey); err != nil {
			return resolvedVersion{}, err
		}
	}
	return f, nil
}

// loadManagedKey unwraps the version's object key through the KMS if the version uses SSE-S3 or
// SSE-KMS.
func (e *Engine) loadManagedKey(ctx context.Context, version *resolvedVersion) error {
	if version.SSE.Method == 0 || version.remote != nil {
		return nil
	}
	return e.loadObjectKey(ctx, version, nil)
}

// loadObjectKey unwraps the version's object key and uses it to decrypt the checksum.
func (e *Engine) loadObjectKey(ctx context.Context, version *resolvedVersion, customerKey *seal.CustomerKey) error {
	m := version.manifest
	key, err := e.unwrapObjectKey(ctx, m.Envelope, customerKey, version.target, m.VersionId)
	if err != nil {
		return err
	}
	sum, err := decodeObjectChecksum(m.Checksum, key)
	if err != nil {
		key.Zero()
		return err
	}
	version.key = key
	if sum != nil {
		version.Checksum = newChecksumValue(m.Checksum, sum)
	}
	return nil
}

// infoFromManifest returns the Info for m. It omits the checksum, which may be encrypted.
func infoFromManifest(t target, m *metapb.Manifest) Info {
	i := Info{
		Bucket: t.bucketName, Key: t.key, Size: int64(m.Size), ETag: m.Etag, Modified: lastModifiedTime(m.ModifiedMs),
		Attributes: Attributes{Headers: m.Headers, Metadata: m.Metadata, StorageClass: m.StorageClass, Tags: m.Tags,
			Protection: protectionFromManifest(m), Owner: m.Owner, ACL: m.Acl},
		Sealed: isSSEC(m.Envelope) || m.GetOrigin().GetCustomer(), SSE: sseFromEnvelope(m.Envelope), DeleteMarker: m.DeleteMarker, VersionID: formatVersionID(m, t.versioning),
		Replication: m.Replication, ReplicationError: m.ReplicationError, RewrappedMs: m.Envelope.GetRewrappedMs(), Deliveries: m.Deliveries,
	}
	if m.Multipart {
		i.Parts = len(m.Parts)
	}
	i.HasWriter, i.Away = m.Writer != "", m.Origin != nil
	i.ExactModified = time.UnixMilli(m.ModifiedMs).UTC()
	i.Identity, _ = id.FromBytes[id.Version](m.VersionId)
	if m.ChangedMs > 0 {
		i.Changed = time.UnixMilli(m.ChangedMs).UTC()
	}
	return i
}
