package object

import (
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
	// Read writes n bytes starting at off to w.
	Read func(ctx context.Context, off, n int64, w io.Writer) error
}

// SetOrigins sets the source from which the data of remote versions is fetched.
func (e *Engine) SetOrigins(o Origins) { e.origins.Store(&o) }

// SupportsRemoteVersions reports whether all nodes support remote versions, which keep their data
// in another store.
func (e *Engine) SupportsRemoteVersions() bool { return e.catalog.protocolLevel() >= release.Sources }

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

// resolveRemoteVersion prepares to read a version whose data is in another store. If the data could
// be fetched, the result refers to the local copy. Otherwise it refers to the other store.
func (e *Engine) resolveRemoteVersion(ctx context.Context, t target, m *metapb.Manifest, customerKey *seal.CustomerKey, query *metapb.GetVersion, requireLocal bool) (resolvedVersion, error) {
	switch {
	case m.Origin.Customer && customerKey == nil:
		return resolvedVersion{}, errSSECRequired()
	case !m.Origin.Customer && customerKey != nil:
		return resolvedVersion{}, errSSECNotApplicable()
	}
	origins := e.origins.Load()
	if origins == nil {
		return resolvedVersion{}, kind.New(kind.Unavailable, "the object's data has not yet been imported from %q", m.Origin.Source)
	}
	v, err := newRemoteVersion(t, m)
	if err != nil {
		return resolvedVersion{}, err
	}
	remote, err := (*origins).Fetch(ctx, v, customerKey, requireLocal)
	if err != nil {
		return resolvedVersion{}, err
	}
	if remote == nil {
		local, err := e.queryVersion(ctx, t, v.ID.String(), query)
		switch {
		case err != nil:
			return resolvedVersion{}, err
		case local.Origin != nil:
			return resolvedVersion{}, kind.New(kind.Unavailable, "the object's data is still missing after it was fetched from %q", m.Origin.Source)
		}
		return e.resolveLocalVersion(ctx, t, local, customerKey)
	}
	if remote.Headers != nil {
		m.Headers, m.Metadata, m.StorageClass = remote.Headers, remote.Metadata, remote.StorageClass
	}
	f := resolvedVersion{target: t, manifest: m, Info: infoFromManifest(t, m), remote: remote}
	f.Checksum = remote.Checksum
	return f, nil
}
