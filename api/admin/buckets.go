package admin

import (
	"context"
	"net/url"
	"time"

	"holdfast/api/permissions"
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

func bucketAccessCalls(listUsers func(ctx context.Context, bucket string) (permissions.BucketUsers, error)) map[string]call {
	return map[string]call{
		"GET buckets/access": {params: []string{"name"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			users, err := listUsers(ctx, q.Get("name"))
			if !callerFromContext(ctx).root {
				redactBucketUsers(&users)
			}
			return users, err
		}},
	}
}

func bucketCalls(buckets Buckets, accounts Accounts) map[string]call {
	usage := func(ctx context.Context, name string) (BucketUsage, error) {
		u, err := buckets.Usage(ctx, name)
		return newBucketUsage(name, u), err
	}
	return map[string]call{
		"GET buckets": {params: []string{"prefix", "after"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			list, more, err := buckets.ListBuckets(ctx, q.Get("prefix"), q.Get("after"), bucketPageSize)
			page := BucketPage{Buckets: make([]Bucket, 0, len(list))}
			for i := range list {
				page.Buckets = append(page.Buckets, Bucket{list[i].Name, list[i].Owner, list[i].Created})
			}
			if more && len(list) > 0 {
				page.After = list[len(list)-1].Name
			}
			return page, err
		}},
		"GET usage": {params: []string{"prefix", "after", "users"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			users, err := boolParam(q, "users")
			if err != nil {
				return nil, err
			}
			if !users {
				return listUsage(ctx, buckets, nil, q.Get("prefix"), q.Get("after"))
			}
			return listUsage(ctx, buckets, accounts, q.Get("prefix"), q.Get("after"))
		}},
		"GET buckets/usage": {params: []string{"name"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			return usage(ctx, q.Get("name"))
		}},
		"POST buckets/quota": mutatingCall([]string{"name", "bytes"}, func(ctx context.Context, q url.Values) (any, error) {
			n, err := nonNegativeParam(q, "bytes")
			if err != nil {
				return nil, err
			}
			if err := buckets.SetQuota(ctx, q.Get("name"), n); err != nil {
				return nil, err
			}
			return usage(ctx, q.Get("name"))
		}),
	}
}
