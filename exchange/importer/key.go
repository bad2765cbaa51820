package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/exchange/client"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object"
)

// Engine stores the imported objects. It is implemented by *object.Engine.
type Engine interface {
	Adopt(ctx context.Context, a *object.Adoption) error
	Fill(ctx context.Context, a *object.Adoption) error
	Away(ctx context.Context, bucket, key string, version id.Version) (*object.AwayVersion, error)
	HoldsOrigins() bool
	Delete(ctx context.Context, r object.DeleteRequest) (object.DeleteResult, error)
	Stat(ctx context.Context, bucket, key, version string) (object.Info, error)
	Update(ctx context.Context, r object.UpdateRequest) (object.Info, error)
	ListVersions(ctx context.Context, r object.ListVersionsRequest) (object.VersionsPage, error)
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
	UpdateBucket(ctx context.Context, name string, c object.BucketChange) (object.BucketInfo, error)
	SetQuota(ctx context.Context, bucket string, bytes int64) error
	Usage(ctx context.Context, bucket string) (object.Usage, error)
	ListUploads(ctx context.Context, r object.ListUploadsRequest) (object.UploadsPage, error)
	AbortUpload(ctx context.Context, bucket, key, uploadID string) error
}

// keyResult is the result of synchronizing one key.
type copied struct {
	versions, bytes int64 // copied in this pass
	removed         int64 // versions deleted because the source no longer has them
	customer        int64 // SSE-C versions that exist locally only as stubs
	settled         int64 // versions whose tags or locks were updated
	missing         int64 // versions that are missing locally and will not be copied
	err             error // first copy error; newer versions are not copied until it is resolved
}

// copier copies the keys of a bucket.
type copier struct {
	from   *remote
	to     Engine
	bucket string
	source string                                       // name of the source
	pace   func(ctx context.Context, bytes int64) error // enforces the job's rate limit
	whole  bool                                         // also compare metadata, tags and locks
	closed bool                                         // the bucket is open for writes, so only compare
	// clients are waiting for the switch, so import large objects as stubs
	quick bool
	locks bool // the bucket has object lock enabled
}

// syncKey makes the local versions of a key match the source. The local argument lists the existing
// local versions, oldest first.
func (c *copier) key(ctx context.Context, h history, held []object.VersionEntry) (out copied) {
	if c.whole {
		out.err = c.compare(ctx, h, held, &out)
	}
	if out.err != nil || c.closed {
		return out
	}
	if held, out.err = c.prune(ctx, h, held, &out); out.err != nil {
		return out
	}
	var after id.Version
	if len(held) > 0 {
		after = held[len(held)-1].Identity
	}
	next := 1 + slices.IndexFunc(h.versions, func(v version) bool { return v.ID == after })
	for i := range h.versions[:next] {
		if out.err = c.below(ctx, &h.versions[i], held, &out); out.err != nil {
			return out
		}
	}
	for i := range h.versions[next:] {
		v := &h.versions[next+i]
		if out.err = c.version(ctx, v, after, &out); out.err != nil {
			return out
		}
		after = v.ID
		out.versions++
	}
	return out
}

// syncExistingVersion handles a source version that is not newer than the newest local version. If
// the local version is a stub, it may copy the data.
func (c *copier) below(ctx context.Context, v *version, held []object.VersionEntry, out *copied) error {
	at := slices.IndexFunc(held, func(e object.VersionEntry) bool { return e.Identity == v.ID })
	switch {
	case at < 0:
		return fmt.Errorf("version %s is missing locally, but newer versions exist", v.Name)
	case held[at].Customer:
		out.customer++
	case held[at].Away && !c.quick:
		return c.fill(ctx, v, out)
	}
	return nil
}

// pruneVersions deletes the local versions that no longer exist at the source, and returns the
// rest. It also deletes those that are newer than a missing version, because versions can only be
// added in order. A null version that is about to be replaced is kept, so that clients can read it
// until then.
func (c *copier) prune(ctx context.Context, h history, held []object.VersionEntry, out *copied) ([]object.VersionEntry, error) {
	var left []object.VersionEntry
	null := slices.ContainsFunc(h.versions, func(v version) bool { return v.Null && !v.Marker })
	whole := slices.IndexFunc(h.versions, func(v version) bool {
		return !slices.ContainsFunc(held, func(e object.VersionEntry) bool { return e.Identity == v.ID })
	})
	if whole < 0 {
		whole = len(h.versions)
	}
	for _, e := range held {
		same := func(v version) bool { return v.ID == e.Identity }
		if slices.ContainsFunc(h.versions[:whole], same) || null && e.VersionID == client.NullVersion && len(held) == 1 {
			left = append(left, e)
			continue
		}
		if err := c.ours(ctx); err != nil {
			return nil, err
		}
		r := object.DeleteRequest{Bucket: c.bucket, Key: e.Key, VersionID: e.VersionID, BypassGovernance: true}
		if _, err := c.to.Delete(ctx, r); err != nil && !kind.Is(err, kind.NoSuchVersion) {
			return nil, err
		}
		out.removed++
	}
	return left, nil
}

// checkStillImporting returns an error if the bucket has been opened for writes, possibly by
// another node. Versions that exist only locally may then have been written by clients.
func (c *copier) ours(ctx context.Context) error {
	b, err := c.to.HeadBucket(ctx, c.bucket)
	if err == nil && string(b.Documents[Setting]) != c.source {
		err = errors.New("the bucket is no longer being imported")
	}
	return err
}

// copyVersion copies v and adds it after the newest local version.
func (c *copier) version(ctx context.Context, v *version, after id.Version, out *copied) error {
	if c.quick && v.Size > quickSize && !v.Marker {
		return c.record(ctx, v, after, out)
	}
	a, done, err := c.from.adoption(ctx, c.bucket, v)
	if errors.Is(err, errCustomer) {
		return c.record(ctx, v, after, out)
	}
	if err != nil {
		return err
	}
	defer done()
	a.Bucket, a.After = c.bucket, after
	if err := c.pace(ctx, v.Size); err != nil {
		return err
	}
	out.bytes += v.Size
	return c.to.Adopt(ctx, a)
}

// createStub imports a version without its data.
func (c *copier) record(ctx context.Context, v *version, after id.Version, out *copied) error {
	a, err := c.from.record(ctx, c.bucket, v, c.locks)
	if err != nil {
		return err
	}
	if a.Origin.Customer {
		out.customer++
	}
	a.Bucket, a.After = c.bucket, after
	return c.to.Adopt(ctx, a)
}

// fillStub copies the data of a version that was imported as a stub.
func (c *copier) fill(ctx context.Context, v *version, out *copied) error {
	a, done, err := c.from.adoption(ctx, c.bucket, v)
	if err != nil {
		return err
	}
	defer done()
	a.Bucket = c.bucket
	if err := c.pace(ctx, v.Size); err != nil {
		return err
	}
	err = c.to.Fill(ctx, a)
	if kind.Is(err, kind.Conflict) || kind.Is(err, kind.NoSuchVersion) { // a client has already read or deleted it
		return nil
	}
	out.bytes += v.Size
	return err
}
