package admin

import (
	"context"
	"time"

	"holdfast/api/permissions"
	"holdfast/identity/policy"
	"holdfast/object"
)

// Buckets gives access to the buckets of all accounts. It is implemented by *object.Engine.
type Buckets interface {
	// OwnsBuckets reports whether the account with the given canonical ID owns any buckets.
	OwnsBuckets(ctx context.Context, account string) (bool, error)
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
	ListBuckets(ctx context.Context, prefix, after string, limit int) (page []object.BucketInfo, more bool, err error)
	Usage(ctx context.Context, bucket string) (object.Usage, error)
	// UsageByWriter returns a bucket's total usage and its usage per user. The map is keyed by the
	// user's unique ID.
	UsageByWriter(ctx context.Context, bucket string) (object.Usage, map[string]object.Usage, error)
	SetQuota(ctx context.Context, bucket string, bytes int64) error
}

// Bucket is the API representation of a bucket.
type Bucket struct {
	Name    string    `json:"name"`
	Owner   string    `json:"owner"` // canonical ID of an account
	Created time.Time `json:"created"`
}

// BucketPage is one page of buckets, sorted by name. After is the cursor for the next page, and is
// empty on the last page.
type BucketPage struct {
	Buckets []Bucket `json:"buckets"`
	After   string   `json:"after,omitempty"`
}

// BucketUsage holds the object counts and storage usage of a bucket.
type BucketUsage struct {
	Name          string `json:"name"`
	Objects       int64  `json:"objects"`  // keys visible in a listing
	Versions      int64  `json:"versions"` // excludes delete markers
	DeleteMarkers int64  `json:"delete_markers"`
	Bytes         int64  `json:"bytes"`                 // logical size of all versions
	Quota         int64  `json:"quota_bytes,omitempty"` // 0 means no quota
	UploadBytes   int64  `json:"upload_bytes"`          // size of incomplete multipart uploads; not included in Bytes
}

func newBucketUsage(name string, u object.Usage) BucketUsage {
	return BucketUsage{name, u.Objects, u.Versions, u.DeleteMarkers, u.Bytes, u.Quota, u.UploadBytes}
}

// bucketPageSize is the maximum number of buckets in one response.
const bucketPageSize = 1000

// BucketRange selects one page of buckets.
type BucketRange struct {
	Prefix string `query:"prefix"`
	After  string `query:"after"`
}

// Quota is the request of SetQuota.
type Quota struct {
	Name  string `query:"name"`
	Bytes int64  `query:"bytes,required"`
}

func bucketRoutes() []*route {
	return []*route{ListBuckets.route, GetBucketUsage.route, SetQuota.route, ListUsage.route}
}

// ListBuckets returns one page of the buckets of all accounts.
var ListBuckets = declare("GET buckets", policy.AdminDataUsageInfo, func(ctx context.Context, c *call, r BucketRange) (BucketPage, error) {
	list, more, err := c.cfg.Buckets.ListBuckets(ctx, r.Prefix, r.After, bucketPageSize)
	page := BucketPage{Buckets: make([]Bucket, 0, len(list))}
	for i := range list {
		page.Buckets = append(page.Buckets, Bucket{list[i].Name, list[i].Owner, list[i].Created})
	}
	if more && len(list) > 0 {
		page.After = list[len(list)-1].Name
	}
	return page, err
})

// GetBucketUsage returns a bucket's object counts, size and quota.
var GetBucketUsage = declare("GET buckets/usage", policy.AdminDataUsageInfo, bucketUsage)

func bucketUsage(ctx context.Context, c *call, r NameRef) (BucketUsage, error) {
	u, err := c.cfg.Buckets.Usage(ctx, r.Name)
	return newBucketUsage(r.Name, u), err
}

// SetQuota limits the size of a bucket. 0 removes the quota.
var SetQuota = declare("POST buckets/quota", policy.AdminSetBucketQuota, func(ctx context.Context, c *call, r Quota) (BucketUsage, error) {
	if err := c.cfg.Buckets.SetQuota(ctx, r.Name, r.Bytes); err != nil {
		return BucketUsage{}, err
	}
	return bucketUsage(ctx, c, NameRef{r.Name})
})

// GetBucketAccess returns the users and roles that can access a bucket.
var GetBucketAccess = declare("GET buckets/access", policy.AdminSimulatePolicy,
	func(ctx context.Context, c *call, r NameRef) (permissions.BucketUsers, error) {
		users, err := c.cfg.ListBucketUsers(ctx, r.Name)
		if !c.root {
			redactBucketUsers(&users)
		}
		return users, err
	})
