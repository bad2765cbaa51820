package object

import (
	"context"
	"io"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/erasure/fanout"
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
	f, err := e.findVersion(ctx, r.Bucket, r.Key, r.VersionID, r.Customer, query, r.PartNumber > 0 || r.WithParts)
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
		return e.streamObject(ctx, f, reader.First, reader.Length, w)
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
//
// Callers that need the version's parts must set requireLocal. If the object is still being
// imported, findVersion then copies it to this cluster first.
func (e *Engine) findVersion(ctx context.Context, bucket, key, version string, customerKey *seal.CustomerKey, query *metapb.GetVersion, requireLocal bool) (resolvedVersion, error) {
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
		return e.resolveRemoteVersion(ctx, t, m, customerKey, query, requireLocal)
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
	if version.SSE.Method == 0 {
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
	i.HasWriter = m.Writer != ""
	i.ExactModified = time.UnixMilli(m.ModifiedMs).UTC()
	i.Identity, _ = id.FromBytes[id.Version](m.VersionId)
	if m.ChangedMs > 0 {
		i.Changed = time.UnixMilli(m.ChangedMs).UTC()
	}
	return i
}

// streamObject writes bytes [off, off+n) of an object to w.
func (e *Engine) streamObject(ctx context.Context, version resolvedVersion, off, n int64, w io.Writer) (int64, error) {
	if version.remote != nil {
		out := &countingWriter{w: w}
		err := version.remote.Read(ctx, off, n, out)
		return out.n, err
	}
	if err := checkDataNotLost(version.manifest.Parts, off, n); err != nil {
		return 0, err
	}
	defer e.readers.register(version.manifest.Parts)()
	if p := version.newVerifyingWriter(off, n, w); p != nil {
		w = p
		defer func() {
			if p.err != nil {
				e.onChecksumMismatch(ctx, version)
			}
		}()
	}
	out := &countingWriter{w: w}
	for _, p := range version.manifest.Parts {
		size := int64(p.Size)
		if off >= size {
			off -= size
			continue
		}
		if n == 0 {
			break
		}
		take := min(n, size-off)
		if err := e.streamPart(ctx, version.key, p, off, take, out, version.corrupt); err != nil {
			return out.n, err
		}
		off, n = 0, n-take
	}
	if n > 0 {
		return out.n, kind.New(kind.Corrupt, "the total size of the parts of %q is less than the object size", version.Key)
	}
	return out.n, nil
}

// streamPart writes bytes [off, off+n) of a part to w. If it finds corrupt shards, it appends the
// part's data ID to corruptIDs.
func (e *Engine) streamPart(ctx context.Context, key *seal.ObjectKey, p *metapb.Part, off, n int64, w io.Writer, corruptIDs *corruptDataIDs) error {
	k, stream, err := unwrapDataKey(key, p)
	if err != nil {
		return err
	}
	defer k.Zero()
	if len(p.DataId) == 0 {
		return streamInline(k, stream, p, off, n, w)
	}
	out := &countingWriter{w: w}
	end := off + n
	verdicts := map[int]fanout.Verdict{} // stripes with corrupt shards, by stripe number
	defer func() {
		if ref, err := shardRefForPart(p); err == nil && len(verdicts) > 0 {
			e.repairShards(ref, verdicts, corruptIDs)
		}
	}()
	if k != nil && e.suspects.containsPart(p) {
		for off < end {
			sent, err := e.readAroundCorruption(ctx, k, stream, p, off, end-off, out, verdicts)
			if off += sent; err != nil || sent == 0 {
				break // fall back to a normal read, which reports a better error
			}
		}
		// Drop the stripes that turned out to be intact.
		maps.DeleteFunc(verdicts, func(_ int, v fanout.Verdict) bool { return len(v.Corrupt) == 0 })
		if off == end {
			if len(verdicts) == 0 && n == int64(p.Size) {
				e.ClearSuspect(id.Data(p.DataId))
			}
			return nil
		}
	}
	for moves := 1; ; {
		before := out.n
		err := e.streamShards(ctx, k, stream, p, off, end-off, out)
		if err == nil || !kind.Is(err, kind.Corrupt) && !kind.Is(err, kind.Unavailable) {
			return err
		}
		off += out.n - before
		moved, lookupErr := e.refreshPlacement(ctx, p)
		if lookupErr == nil && moved != nil && moves < maxPlacementLookups {
			if moved.Placement.GetLayout().GetGeneration() != p.Placement.GetLayout().GetGeneration() {
				clear(verdicts) // they describe the stripes of the replaced shards
			}
			p = moved
			moves++
			continue
		}
		if k == nil || !kind.Is(err, kind.Corrupt) {
			return err
		}
		sent, recoverErr := e.readAroundCorruption(ctx, k, stream, p, off, end-off, out, verdicts)
		if off += sent; recoverErr != nil || sent == 0 {
			return err
		}
		if off == end {
			return nil
		}
	}
}

// maxPlacementLookups limits how many times a read looks up the placement of a part. Shards that
// have been moved stay at their old location for only a minute. Reading a large part can take
// longer than that, so several lookups may be needed.
const maxPlacementLookups = 4

// refreshPlacement returns a copy of p with its current placement, or nil if the shards have not
// moved.
func (e *Engine) refreshPlacement(ctx context.Context, p *metapb.Part) (*metapb.Part, error) {
	data, err := id.FromBytes[id.Data](p.DataId)
	if err != nil {
		return nil, err
	}
	a, err := e.cfg.Metadata.Query(ctx, data.Group(), &metapb.Query{Op: &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: [][]byte{p.DataId}}}})
	if err != nil || len(a.Data) != 1 || a.Data[0].GetPlacement() == nil || proto.Equal(a.Data[0].Placement, p.Placement) {
		return nil, err
	}
	moved := proto.CloneOf(p)
	moved.Placement = a.Data[0].Placement
	return moved, nil
}

// streamShards writes bytes [off, off+n) of an erasure-coded part to w.
func (e *Engine) streamShards(ctx context.Context, k *seal.DataKey, stream [16]byte, p *metapb.Part, off, n int64, w io.Writer) error {
	ref, err := shardRefForPart(p)
	if err != nil {
		return err
	}
	if k == nil {
		return e.cfg.Shards.Get(ctx, ref, off, n, func(b []byte) error {
			_, err := w.Write(b)
			return err
		})
	}
	at, length, _, _ := seal.Locate(off, n, int64(p.Size))
	opener := seal.NewOpener(k, stream, int64(p.Size), off, n, w)
	if err := e.cfg.Shards.Get(ctx, ref, at, length, opener.Write); err != nil {
		return err
	}
	return opener.Close()
}

func streamInline(k *seal.DataKey, stream [16]byte, p *metapb.Part, off, n int64, w io.Writer) error {
	plain := p.Inline
	if k != nil {
		var err error
		if plain, err = seal.OpenBytes(k, stream, p.Inline); err != nil {
			return kind.Wrap(kind.Corrupt, err, "cannot decrypt inline data of part %d", p.Number)
		}
	}
	if int64(len(plain)) != int64(p.Size) {
		return kind.New(kind.Corrupt, "part %d has %d bytes of inline data, want %d", p.Number, len(plain), p.Size)
	}
	_, err := w.Write(plain[off : off+n])
	return err
}

func shardRefForPart(p *metapb.Part) (fanout.Ref, error) {
	data, err := id.FromBytes[id.Data](p.DataId)
	if err != nil {
		return fanout.Ref{}, kind.Wrap(kind.Corrupt, err, "invalid data ID in part %d", p.Number)
	}
	if p.Placement == nil || p.Placement.Layout == nil {
		return fanout.Ref{}, kind.New(kind.Corrupt, "part %d has no placement record", p.Number)
	}
	return fanout.NewRef(data, p.Placement)
}

// countingWriter counts the bytes written to w.
type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}
