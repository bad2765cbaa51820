package listing

import (
	"context"

	"golang.org/x/sync/errgroup"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/s3xml"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
)

// detailWorkers is the maximum number of concurrent lookups for one listing with metadata.
const detailWorkers = 16

// details implements metadata=true, MinIO's extension that adds metadata and tags to a listing.
// It returns the details of the n entries of a page, or nil if the client did not request them. The
// entry function returns the key and version of an entry, or an empty key if it is not an object.
//
// The extension must be implemented: ignoring it would make "mc find --tags" return no results, and
// rejecting it would break "mc mirror --watch", which sends the same request.
func (r *Request) details(ctx context.Context, n int, entry func(i int) (key, version string)) ([]s3xml.EntryDetails, error) {
	if r.Query.Get("metadata") != "true" {
		return nil, nil
	}
	lookups := make([]authz.Lookup, n)
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(detailWorkers)
	for i := range n {
		if key, version := entry(i); key != "" {
			g.Go(func() (err error) {
				defer func() { // the request goroutine cannot recover a panic in a worker
					if v := recover(); v != nil {
						err = r.OnPanic(v)
					}
				}()
				lookups[i].Info, err = r.Store.Stat(groupCtx, r.Bucket, key, version)
				if lookups[i].Done = err == nil; authz.IsObjectMissing(err) {
					return nil // deleted since it was listed
				}
				return err
			})
		}
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	details := make([]s3xml.EntryDetails, n)
	access := r.Access
	access.Cache = new(policy.Cache)
	for i := range lookups {
		if !lookups[i].Done {
			continue
		}
		access.Key, access.Version = entry(i)
		access.Object = &lookups[i]
		var err error
		if details[i], err = readableDetails(ctx, r.Authorizer, access); err != nil {
			return nil, err
		}
	}
	return details, nil
}

// readableDetails returns the details of r.Object that the caller is allowed to read with
// HeadObject and GetObjectTagging. It omits the metadata of an SSE-C object, because reading that
// requires the customer's key.
func readableDetails(ctx context.Context, authorizer *authz.Authorizer, r authz.Request) (d s3xml.EntryDetails, err error) {
	allows := func(operation string) bool {
		r.Operation = operation
		denial := authorizer.Authorize(ctx, r).Err
		if denial != nil && !kind.Is(denial, kind.AccessDenied) {
			err = denial
		}
		return denial == nil
	}
	info := &r.Object.Info
	if !info.Sealed && allows("HeadObject") {
		d.Headers, d.Metadata = info.Headers, info.Metadata
	}
	if info.Tags != "" && allows("GetObjectTagging") {
		d.Tags = info.Tags
	}
	return d, err
}
