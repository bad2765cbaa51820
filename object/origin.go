package object

import (
	"cmp"
	"context"
	"io"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// Origins provides access to the stores that still hold the data of imported versions.
type Origins interface {
	// Fetch makes the data of a version available for reading. Normally it copies the data into
	// this cluster with Engine.FillData and returns nil. If copying would be slow and requireLocal
	// is false, Fetch may instead return a RemoteObject that reads from the other store. The
	// customer argument is the request's SSE-C key, or nil.
	Fetch(ctx context.Context, v *RemoteVersion, customer *seal.CustomerKey, requireLocal bool) (*RemoteObject, error)
}

// DriveOrigins is implemented by Origins that can also read the files on MinIO's drives. For such a
// source, Fetch checks an SSE-C key without sending it anywhere, returns a RemoteObject with Parts
// unless requireLocal is set, and copies SSE-C data without its key. If it does need the key, it
// returns kind.SSECRequired.
type DriveOrigins interface {
	// ReadsDrives reports whether the named source consists of drives.
	ReadsDrives(ctx context.Context, source string) (bool, error)
}

// RemoteVersion describes a version whose data is still in another store.
type RemoteVersion struct {
	Bucket, Key string
	ID          id.Version
	Null        bool
	ETag        string
	Size        int64
	Origin      *metapb.Origin
}

// RemoteObject reads an object directly from another store.
type RemoteObject struct {
	Headers, Metadata map[string]string
	StorageClass      string
	Checksum          *ChecksumValue
	SSE               seal.SSE // the server-managed encryption that the local copy will have
	// Parts is empty if the source cannot list the parts. Requests that need them then copy the
	// data first. An object that is not Multipart has one part.
	Parts     []RemotePart
	Multipart bool
	// Read writes n bytes starting at off to w.
	Read func(ctx context.Context, off, n int64, w io.Writer) error
}

// RemotePart describes a part of a RemoteObject.
type RemotePart struct {
	Number   int
	Size     int64  // bytes of plaintext
	Checksum []byte // raw, with the algorithm of RemoteObject.Checksum; nil if unknown
}

// SetOrigins sets the source from which the data of remote versions is fetched.
func (e *Engine) SetOrigins(o Origins) { e.origins.Store(&o) }

// SupportsRemoteVersions reports whether all nodes support remote versions, which keep their data
// in another store.
func (e *Engine) SupportsRemoteVersions() bool { return e.catalog.protocolLevel() >= release.Sources }

// AdoptStub is like Adopt for a delete marker or a version with an Origin. It is faster, because it
// relies on the metadata group to recognize a version that already exists.
func (e *Engine) AdoptStub(ctx context.Context, a *Adoption) error {
	t, err := e.resolveTarget(ctx, a.Bucket, a.Key)
	if err != nil {
		return err
	}
	// The quota check would count an existing version twice.
	if t.quota > 0 || a.Origin == nil && !a.DeleteMarker {
		return e.adopt(ctx, t, a)
	}
	if err := e.checkNotFuture("version", a.Modified); err != nil {
		return err
	}
	condition := a.configureOrdering(&t)
	if a.DeleteMarker {
		return e.adoptDeleteMarker(ctx, t, a, condition)
	}
	return e.adoptWithoutData(ctx, t, a, condition)
}

// adoptWithoutData stores only the metadata of a version.
func (e *Engine) adoptWithoutData(ctx context.Context, t target, a *Adoption, cond *metapb.Condition) error {
	if !e.SupportsRemoteVersions() {
		return kind.New(kind.NotImplemented, "object: some nodes do not support imported objects; finish the cluster upgrade first")
	}
	m := newManifest(a.ID, a.Attributes, &metapb.Part{})
	m.Parts, m.Size, m.Etag, m.ModifiedMs, m.Origin = nil, uint64(a.Size), a.ETag, a.Modified.UnixMilli(), a.Origin
	cmd := e.newCommand(t)
	cmd.Needs = uint32(release.Sources)
	cmd.Op = &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m, Condition: cond, Versioning: t.versioning}}
	_, err := e.commitWithinQuota(ctx, t, cmd, bytesAdded(cmd))
	return err
}

// FillData stores the data of a remote version. It returns kind.Conflict if the version already has
// its data, and kind.NoSuchVersion if it has been deleted.
func (e *Engine) FillData(ctx context.Context, a *Adoption) error {
	t, err := e.resolveTarget(ctx, a.Bucket, a.Key)
	if err != nil {
		return err
	}
	filling := *a
	filling.fill = true
	if a.Multipart {
		return e.adoptMultipart(ctx, t, &filling, nil)
	}
	return e.adoptSinglePart(ctx, t, &filling, nil)
}

// LookupRemoteVersion returns the description of a remote version. It returns nil if the version's
// data is stored in this cluster.
func (e *Engine) LookupRemoteVersion(ctx context.Context, bucket, key string, version id.Version) (*RemoteVersion, error) {
	t, err := e.resolveTarget(ctx, bucket, key)
	if err != nil {
		return nil, err
	}
	m, err := e.queryVersion(ctx, t, version.String(), &metapb.GetVersion{WithoutParts: true})
	if err != nil || m.Origin == nil {
		return nil, err
	}
	return newRemoteVersion(t, m)
}

func newRemoteVersion(t target, m *metapb.Manifest) (*RemoteVersion, error) {
	v, err := id.FromBytes[id.Version](m.VersionId)
	if err != nil {
		return nil, kind.Wrap(kind.Corrupt, err, "invalid version ID in manifest")
	}
	return &RemoteVersion{Bucket: t.bucketName, Key: t.key, ID: v, Null: m.NullVersion, ETag: m.Etag, Size: int64(m.Size), Origin: m.Origin}, nil
}

// isOnSourceDrives reports whether the data of m is still in the files of a DriveOrigins source.
func (e *Engine) isOnSourceDrives(ctx context.Context, m *metapb.Manifest) (bool, error) {
	if origins := e.origins.Load(); m.Origin != nil && origins != nil {
		if drives, ok := (*origins).(DriveOrigins); ok {
			return drives.ReadsDrives(ctx, m.Origin.Source)
		}
	}
	return false, nil
}

// convertOnDemand copies the data of m if it is on a source's drives, and looks up the new manifest
// with query. It returns m for any other version, and if the copy needs the missing SSE-C key.
func (e *Engine) convertOnDemand(ctx context.Context, t target, m *metapb.Manifest, customerKey *seal.CustomerKey, query *metapb.GetVersion) (*metapb.Manifest, error) {
	if onDrives, err := e.isOnSourceDrives(ctx, m); !onDrives || err != nil {
		return m, err
	}
	local, _, err := e.fetchRemoteVersion(ctx, t, m, customerKey, query, needLocalData)
	if kind.Is(err, kind.SSECRequired) {
		return m, nil
	}
	return local, err
}

// Convert copies the data of a version into this cluster if it is still on a source's drives.
func (e *Engine) Convert(ctx context.Context, bucket, key, version string) error {
	t, err := e.resolveTarget(ctx, bucket, key)
	if err != nil {
		return err
	}
	query := &metapb.GetVersion{WithoutParts: true}
	m, err := e.queryVersion(ctx, t, version, query)
	if err == nil {
		_, err = e.convertOnDemand(ctx, t, m, nil, query)
	}
	return err
}

// probeSourceDrives returns the Info that a read of a version with customerKey would return,
// without copying data. It returns nil if only a request to another server could provide the Info.
func (e *Engine) probeSourceDrives(ctx context.Context, bucket, key, version string, customerKey *seal.CustomerKey) (*Info, error) {
	t, err := e.resolveTarget(ctx, bucket, key)
	if err != nil {
		return nil, err
	}
	query := &metapb.GetVersion{WithoutParts: true}
	m, err := e.queryVersion(ctx, t, version, query)
	if err != nil {
		return nil, err
	}
	var v resolvedVersion
	switch onDrives, sourceErr := e.isOnSourceDrives(ctx, m); {
	case m.Origin == nil: // converted in the meantime
		v, err = e.resolveLocalVersion(ctx, t, m, customerKey)
	case onDrives:
		v, err = e.resolveRemoteVersion(ctx, t, m, customerKey, query, needBytes)
	default:
		return nil, sourceErr
	}
	v.key.Zero()
	return &v.Info, err
}

// ResolveEncryption sets info.SSE in a result of Stat if the version is on a source's drives. The
// manifest of such a version does not record server-managed encryption.
func (e *Engine) ResolveEncryption(ctx context.Context, info *Info) error {
	if !info.Away || info.Sealed {
		return nil
	}
	found, err := e.probeSourceDrives(ctx, info.Bucket, info.Key, info.Identity.String(), nil)
	if err == nil && found != nil {
		info.SSE = found.SSE
	}
	return err
}

// sourceAccess specifies what a request needs from a version whose data is in another store.
type sourceAccess int

const (
	needBytes     sourceAccess = iota
	needParts                  // also the part boundaries
	needLocalData              // the data must be copied to this cluster first
)

// checkCustomerKeyUse returns an error if the request lacks a required SSE-C key, or has a key that
// does not apply.
func checkCustomerKeyUse(o *metapb.Origin, customerKey *seal.CustomerKey) error {
	switch {
	case o.Customer && customerKey == nil:
		return errSSECRequired()
	case !o.Customer && customerKey != nil:
		return errSSECNotApplicable()
	}
	return nil
}

// fetchRemoteVersion calls Origins.Fetch for the version m. It returns either m and a RemoteObject,
// or the manifest of the local copy, which it looks up with query.
func (e *Engine) fetchRemoteVersion(ctx context.Context, t target, m *metapb.Manifest, customerKey *seal.CustomerKey, query *metapb.GetVersion, access sourceAccess) (*metapb.Manifest, *RemoteObject, error) {
	origins := e.origins.Load()
	if origins == nil {
		return nil, nil, kind.New(kind.Unavailable, "the object's data has not yet been imported from %q", m.Origin.Source)
	}
	v, err := newRemoteVersion(t, m)
	if err != nil {
		return nil, nil, err
	}
	remote, fetchErr := (*origins).Fetch(ctx, v, customerKey, access == needLocalData)
	if fetchErr == nil && remote != nil {
		if access == needBytes || access == needParts && len(remote.Parts) > 0 {
			return m, remote, nil
		}
		_, fetchErr = (*origins).Fetch(ctx, v, customerKey, true)
	}
	// Fetch also fails if the data has just been imported and then deleted from the source.
	local, err := e.queryVersion(ctx, t, v.ID.String(), query)
	if err == nil && local.Origin == nil {
		return local, nil, nil
	}
	if err = cmp.Or(fetchErr, err); err == nil {
		err = kind.New(kind.Unavailable, "the object's data is still missing after it was fetched from %q", m.Origin.Source)
	}
	return nil, nil, err
}

// resolveRemoteVersion prepares to read a version whose data is in another store. If the data could
// be fetched, the result refers to the local copy. Otherwise it refers to the other store.
func (e *Engine) resolveRemoteVersion(ctx context.Context, t target, m *metapb.Manifest, customerKey *seal.CustomerKey, query *metapb.GetVersion, access sourceAccess) (resolvedVersion, error) {
	if err := checkCustomerKeyUse(m.Origin, customerKey); err != nil {
		return resolvedVersion{}, err
	}
	m, remote, err := e.fetchRemoteVersion(ctx, t, m, customerKey, query, access)
	if err != nil {
		return resolvedVersion{}, err
	}
	if remote == nil {
		return e.resolveLocalVersion(ctx, t, m, customerKey)
	}
	remote.describe(m)
	resumable := *remote
	f := resolvedVersion{target: t, manifest: m, Info: infoFromManifest(t, m), remote: &resumable}
	f.Checksum, f.SSE = remote.Checksum, seal.SSE{Method: remote.SSE.Method, BucketKey: remote.SSE.BucketKey}
	if f.SSE.Method == seal.SSEKMS {
		f.SSE.KeyID = remote.SSE.KeyID
	}
	resumable.Read = func(ctx context.Context, off, n int64, w io.Writer) error {
		out := &progressWriter{w: w}
		err := remote.Read(ctx, off, n, out)
		// An error after the last byte is a failed check of the data that was already written.
		if err == nil || out.err != nil || out.n >= n && n > 0 {
			return err
		}
		// The data may have been imported, and then deleted from the source, during the read.
		local, queryErr := e.queryVersion(ctx, t, f.Identity.String(), &metapb.GetVersion{})
		if queryErr != nil || local.Origin != nil {
			return err
		}
		return e.streamLocalCopy(ctx, t, local, customerKey, off+out.n, n-out.n, w)
	}
	return f, nil
}

// describe adds the attributes that only the other store has to the manifest m.
func (r *RemoteObject) describe(m *metapb.Manifest) {
	if r.Headers != nil {
		m.Headers, m.Metadata, m.StorageClass = r.Headers, r.Metadata, r.StorageClass
	}
	if r.Checksum != nil && len(r.Parts) > 0 {
		m.Checksum = &metapb.Checksum{Algorithm: r.Checksum.Algorithm, Type: r.Checksum.Type}
	}
	m.Multipart = r.Multipart
	for _, p := range r.Parts {
		part := &metapb.Part{Number: uint32(p.Number), Size: uint64(p.Size), ModifiedMs: m.ModifiedMs}
		if m.Checksum != nil {
			part.Checksum = &metapb.Checksum{Algorithm: m.Checksum.Algorithm, Value: p.Checksum}
		}
		m.Parts = append(m.Parts, part)
	}
}

// streamLocalCopy writes bytes [off, off+n) of the version m to w.
func (e *Engine) streamLocalCopy(ctx context.Context, t target, m *metapb.Manifest, customerKey *seal.CustomerKey, off, n int64, w io.Writer) error {
	v, err := e.resolveLocalVersion(ctx, t, m, customerKey)
	if err == nil {
		err = e.loadManagedKey(ctx, &v)
	}
	if err != nil {
		return err
	}
	defer v.key.Zero()
	_, err = e.reader.streamObject(ctx, v, off, n, w)
	return err
}

// progressWriter records the number of bytes written to w, and the result of the last write.
type progressWriter struct {
	w   io.Writer
	n   int64
	err error
}

func (p *progressWriter) Write(b []byte) (n int, _ error) {
	n, p.err = p.w.Write(b)
	p.n += int64(n)
	return n, p.err
}
