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
	// Fetch copies the data of a version into this cluster with Engine.FillData and returns nil. If
	// that would take long and requireLocal is false, it may instead return a RemoteObject to read
	// from. The customer argument is the request's SSE-C key, or nil.
	Fetch(ctx context.Context, v *AwayVersion, customer *seal.CustomerKey, all bool) (*Elsewhere, error)
}

// RemoteVersion describes a version whose data is still in another store.
type AwayVersion struct {
	Bucket, Key string
	ID          id.Version
	Null        bool
	ETag        string
	Size        int64
	Origin      *metapb.Origin
}

// RemoteObject reads an object directly from another store.
type Elsewhere struct {
	Headers, Metadata map[string]string
	StorageClass      string
	Checksum          *ChecksumValue
	// Read writes n bytes starting at off to w.
	Read func(ctx context.Context, off, n int64, w io.Writer) error
}

// SetOrigins sets the source from which the data of remote versions is fetched.
func (e *Engine) UseOrigins(o Origins) { e.origins.Store(&o) }

// SupportsRemoteVersions reports whether all nodes support versions whose data is in another store.
func (e *Engine) HoldsOrigins() bool { return e.level() >= release.Sources }

// adoptWithoutData stores only the metadata of a version.
func (e *Engine) adoptRecord(ctx context.Context, t target, a *Adoption, c *metapb.Condition) error {
	if !e.HoldsOrigins() {
		return kind.New(kind.Unbuilt, "object: some nodes do not support versions without local data; finish the cluster upgrade first")
	}
	m := newManifest(a.ID, a.Attributes, &metapb.Part{})
	m.Parts, m.Size, m.Etag, m.ModifiedMs, m.Origin = nil, uint64(a.Size), a.ETag, a.Modified.UnixMilli(), a.Origin
	cmd := e.command(t)
	cmd.Needs = uint32(release.Sources)
	cmd.Op = &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m, Condition: c, Versioning: t.versioning}}
	return e.commitWithinQuota(ctx, t, cmd, growth(cmd))
}

// FillData stores the data of a remote version. It returns kind.Conflict if the version already has
// its data, and kind.NoSuchVersion if it has been deleted.
func (e *Engine) Fill(ctx context.Context, a *Adoption) error {
	t, err := e.target(ctx, a.Bucket, a.Key)
	if err != nil {
		return err
	}
	filling := *a
	filling.fill = true
	if a.Multipart {
		return e.adoptParts(ctx, t, &filling, nil)
	}
	return e.adoptWhole(ctx, t, &filling, nil)
}

// LookupRemoteVersion returns the description of a version whose data is in another store, or nil
// if the data is local.
func (e *Engine) Away(ctx context.Context, bucket, key string, version id.Version) (*AwayVersion, error) {
	t, err := e.target(ctx, bucket, key)
	if err != nil {
		return nil, err
	}
	m, err := e.version(ctx, t, version.String(), &metapb.GetVersion{WithoutParts: true})
	if err != nil || m.Origin == nil {
		return nil, err
	}
	return awayVersion(t, m)
}

func awayVersion(t target, m *metapb.Manifest) (*AwayVersion, error) {
	v, err := id.FromBytes[id.Version](m.VersionId)
	if err != nil {
		return nil, kind.Wrap(kind.Damaged, err, "invalid version ID in manifest")
	}
	return &AwayVersion{Bucket: t.name, Key: t.key, ID: v, Null: m.NullVersion, ETag: m.Etag, Size: int64(m.Size), Origin: m.Origin}, nil
}

// resolveRemoteVersion prepares a version whose data is in another store for reading. The result
// refers to the local copy if the data could be fetched, and to the other store if not.
func (e *Engine) fetch(ctx context.Context, t target, m *metapb.Manifest, c *seal.CustomerKey, q *metapb.GetVersion, all bool) (found, error) {
	switch {
	case m.Origin.Customer && c == nil:
		return found{}, errCustomerRequired()
	case !m.Origin.Customer && c != nil:
		return found{}, errNoCustomer()
	}
	origins := e.origins.Load()
	if origins == nil {
		return found{}, kind.New(kind.Unavailable, "the object's data has not yet been imported from %q", m.Origin.Source)
	}
	v, err := awayVersion(t, m)
	if err != nil {
		return found{}, err
	}
	from, err := (*origins).Fetch(ctx, v, c, all)
	if err != nil {
		return found{}, err
	}
	if from == nil {
		here, err := e.version(ctx, t, v.ID.String(), q)
		switch {
		case err != nil:
			return found{}, err
		case here.Origin != nil:
			return found{}, kind.New(kind.Unavailable, "the object's data is still missing after it was fetched from %q", m.Origin.Source)
		}
		return e.opened(ctx, t, here, c)
	}
	if from.Headers != nil {
		m.Headers, m.Metadata, m.StorageClass = from.Headers, from.Metadata, from.StorageClass
	}
	f := found{target: t, manifest: m, Info: infoOf(t, m), elsewhere: from}
	f.Checksum = from.Checksum
	return f, nil
}
