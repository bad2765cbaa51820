// Package keyregistry implements the operations on a bucket's registered SSE-C keys. They are
// Holdfast extensions to the S3 API and respond with JSON. Mutating operations use POST, because a
// server that does not recognize the sub-resource would treat a PUT as CreateBucket.
package keyregistry

import (
	"context"
	"net/http"
	"time"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/customerkey"
	"holdfast/identity/access"
	"holdfast/internal/kind"
	"holdfast/object"
)

// Store manages the registered keys of each bucket. *object.Engine implements it.
type Store interface {
	ChangeCustomerKeys(ctx context.Context, bucket string, change object.CustomerKeyChange) (customerkey.List, error)
	ListKeyUsage(ctx context.Context, r object.KeyUsageRequest) (customerkey.UsagePage, error)
}

// Registry implements the operations. Each operation returns the value to send as JSON. All fields
// except for Store may be nil.
type Registry struct {
	Store Store
	// Sources returns the clusters that may replicate to this one.
	Sources func(context.Context) ([]*access.Source, error)
	// ImportingBuckets returns the buckets of all unfinished imports.
	ImportingBuckets func(context.Context) ([]string, error)
	// MinIOBuckets returns the buckets of a takeover whose files have not been purged.
	MinIOBuckets func(context.Context) ([]string, error)
	// LastMetadataBackup returns the time of the newest metadata backups.
	LastMetadataBackup func(context.Context) time.Time
}

// Request is an authorized request for the keys of a bucket.
type Request struct {
	Bucket *object.BucketInfo
	Caller *access.Identity
	Header http.Header
	Query  params.Query
	Keys   *params.Encryption // receives the keys in Header; the caller must zero them
}

// List returns the bucket's registered keys, without their fingerprints.
func (*Registry) List(_ context.Context, r *Request) (any, error) {
	registered, err := customerkey.Decode(r.Bucket.Documents[object.DocumentCustomerKeys])
	if err != nil {
		return nil, err
	}
	return withoutNull(registered.List), nil
}

// withoutNull makes an empty list encode as [] instead of null.
func withoutNull(list customerkey.List) customerkey.List {
	if list.Keys == nil {
		list.Keys = []customerkey.Key{}
	}
	return list
}

// Register registers the key that the request's SSE-C headers contain.
func (k *Registry) Register(ctx context.Context, r *Request) (any, error) {
	if err := r.Keys.ParseRead(r.Header); err != nil {
		return nil, err
	}
	if r.Keys.Customer == nil {
		return nil, s3err.BadRequest("Send the key to register in the x-amz-server-side-encryption-customer-* headers.")
	}
	return k.change(ctx, r, object.CustomerKeyChange{Name: r.Query.Get("register-customer-key"), Register: r.Keys.Customer})
}

// Retire rejects further writes with a registered key.
func (k *Registry) Retire(ctx context.Context, r *Request) (any, error) {
	return k.change(ctx, r, object.CustomerKeyChange{Name: r.Query.Get("retire-customer-key"), Retire: true})
}

// Reactivate undoes the retirement of a key.
func (k *Registry) Reactivate(ctx context.Context, r *Request) (any, error) {
	return k.changeAsRoot(ctx, r, object.CustomerKeyChange{Name: r.Query.Get("reactivate-customer-key"), Reactivate: true})
}

// Remove deletes a key from the registry.
func (k *Registry) Remove(ctx context.Context, r *Request) (any, error) {
	return k.changeAsRoot(ctx, r, object.CustomerKeyChange{Name: r.Query.Get("remove-customer-key"),
		Remove: true, Force: r.Query.Get("force") == "true"})
}

// changeAsRoot applies a change that undoes a retirement. No policy can grant such a
// change, because the owner may have destroyed the key.
func (k *Registry) changeAsRoot(ctx context.Context, r *Request, change object.CustomerKeyChange) (any, error) {
	if who := r.Caller; !who.IsRoot() || len(who.Session) > 0 || who.Account.Canonical != r.Bucket.Owner {
		return nil, kind.New(kind.AccessDenied, "Only the root user of the bucket's account can reactivate or remove a registered key.")
	}
	return k.change(ctx, r, change)
}

// Enforce sets whether the bucket accepts only registered keys.
func (k *Registry) Enforce(ctx context.Context, r *Request) (any, error) {
	value := r.Query.Get("enforce-customer-keys")
	if value != "true" && value != "false" {
		return nil, s3err.InvalidValue("enforce-customer-keys", value, "The value must be true or false.")
	}
	enforce := value == "true"
	return k.change(ctx, r, object.CustomerKeyChange{Enforce: &enforce})
}

func (k *Registry) change(ctx context.Context, r *Request, change object.CustomerKeyChange) (any, error) {
	list, err := k.Store.ChangeCustomerKeys(ctx, r.Bucket.Name, change)
	return withoutNull(list), err
}

// ListVersions lists the SSE-C versions and their keys.
func (k *Registry) ListVersions(ctx context.Context, r *Request) (any, error) {
	return k.listUsage(ctx, r, false)
}

// ListUploads lists the unfinished SSE-C uploads and their keys.
func (k *Registry) ListUploads(ctx context.Context, r *Request) (any, error) {
	return k.listUsage(ctx, r, true)
}

// listUsage lists the bucket's SSE-C versions or uploads, and reports whether the keys in the
// request can decrypt each one.
func (k *Registry) listUsage(ctx context.Context, r *Request, uploads bool) (any, error) {
	// This listing does not group keys by delimiter. Ignoring the parameter would bypass a policy
	// that requires a delimiter in order to hide the keys in subfolders.
	if r.Query.Has("delimiter") {
		return nil, s3err.InvalidValue("delimiter", r.Query.Get("delimiter"), "This listing does not support a delimiter.")
	}
	if err := r.Keys.ParseSource(r.Header); err != nil {
		return nil, err
	}
	if err := r.Keys.ParseRead(r.Header); err != nil {
		return nil, err
	}
	limit, _, err := r.Query.PageSize("max-keys", object.MaxListKeys)
	if err != nil {
		return nil, err
	}
	page, err := k.Store.ListKeyUsage(ctx, object.KeyUsageRequest{
		Bucket: r.Bucket.Name, Prefix: r.Query.Get("prefix"), KeyAfter: r.Query.Get("key-marker"), IDAfter: r.Query.Get("id-marker"),
		Limit: max(1, limit), Uploads: uploads, Key: r.Keys.Customer, SourceKey: r.Keys.Source, Checkpoint: r.Query.Has("checkpoint"),
		Backups: r.Query.Has("backup-marker"), BackupMarker: r.Query.Get("backup-marker"),
	})
	if err == nil && !r.Query.Has("key-marker") {
		err = k.reportImports(ctx, r.Bucket, &page)
	}
	if err == nil && page.Checkpoint != nil {
		err = k.completeCheckpoint(ctx, r.Bucket, page.Checkpoint)
	}
	return page, err
}
