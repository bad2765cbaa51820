package s3

import (
	"golang.org/x/sync/errgroup"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/s3xml"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
)

// detailWorkers is the maximum number of concurrent lookups for one listing with metadata.
const detailWorkers = 16

// listDetails implements metadata=true, MinIO's extension that adds metadata and tags to a listing.
// It returns the details of the n entries of a page, or nil if the client did not request them. The
// entry function returns the key and version of an entry, or an empty key if it is not an object.
//
// The extension must be implemented: ignoring it would make "mc find --tags" return no results, and
// rejecting it would break "mc mirror --watch", which sends the same request.
func (c *call) listDetails(n int, entry func(i int) (key, version string)) ([]s3xml.EntryDetails, error) {
	if c.query.get("metadata") != "true" {
		return nil, nil
	}
	lookups := make([]authz.Lookup, n)
	g, ctx := errgroup.WithContext(c.ctx)
	g.SetLimit(detailWorkers)
	for i := range n {
		if key, version := entry(i); key != "" {
			g.Go(func() (err error) {
				defer func() { // the request goroutine cannot recover a panic in a worker
					if v := recover(); v != nil {
						err = c.s.logPanic(c, v)
					}
				}()
				lookups[i].Info, err = c.s.cfg.Engine.Stat(ctx, c.bucket, key, version)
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
	r := c.authzRequest()
	r.Cache = new(policy.Cache)
	for i := range lookups {
		if !lookups[i].Done {
			continue
		}
		r.Key, r.Version = entry(i)
		r.Object = &lookups[i]
		var err error
		if details[i], err = c.readableDetails(r); err != nil {
			return nil, err
		}
	}
	return details, nil
}

// readableDetails returns the details of r.Object that the caller is allowed to read with
// HeadObject and GetObjectTagging. It omits the metadata of an SSE-C object, because reading that
// requires the customer's key.
func (c *call) readableDetails(r authz.Request) (d s3xml.EntryDetails, err error) {
	allows := func(operation string) bool {
		r.Operation = operation
		denial := c.s.authorizer.Authorize(c.ctx, r).Err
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

// objectDetails returns the details for a page of ListObjectsV2.
func (c *call) objectDetails(entries []object.ListEntry) ([]s3xml.EntryDetails, error) {
	return c.listDetails(len(entries), func(i int) (key, version string) {
		if entries[i].CommonPrefix {
			return "", ""
		}
		return entries[i].Key, ""
	})
}

// versionDetails returns the details for a page of ListObjectVersions.
func (c *call) versionDetails(entries []object.VersionEntry) ([]s3xml.EntryDetails, error) {
	return c.listDetails(len(entries), func(i int) (key, version string) {
		if entries[i].CommonPrefix || entries[i].DeleteMarker {
			return "", ""
		}
		return entries[i].Key, entries[i].VersionID
	})
}
