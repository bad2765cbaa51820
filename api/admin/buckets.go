package admin

import (
	"context"
	"net/url"
	"time"

	"holdfast/api/rights"
	"holdfast/object"
)

// Buckets gives access to the buckets of all accounts. It is implemented by *object.Engine.
type Buckets interface {
	// OwnsBuckets reports whether the account with the given canonical ID owns any buckets.
	OwnsBuckets(ctx context.Context, account string) (bool, error)
	HeadBucket(ctx context.Context, name string) (object.BucketInfo, error)
	ListBuckets(ctx context.Context, prefix, after string, limit int) (page []object.BucketInfo, more bool, err error)
	Usage(ctx context.Context, bucket string) (object.Usage, error)
	// UsageByWriter returns a bucket's total usage and its usage per user, keyed by unique ID.
	Writers(ctx context.Context, bucket string) (object.Usage, map[string]object.Usage, error)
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
	UploadBytes   int64  `json:"upload_bytes"`          // incomplete multipart uploads; not included in Bytes
}

func newBucketUsage(name string, u object.Usage) BucketUsage {
	return BucketUsage{name, u.Objects, u.Versions, u.DeleteMarkers, u.Bytes, u.Quota, u.UploadBytes}
}

// bucketPageSize is the maximum number of buckets returned per call.
const bucketsPage = 1000

func accessCalls(whoMay func(ctx context.Context, bucket string) (rights.BucketUsers, error)) map[string]call {
	return map[string]call{
		"GET buckets/access": {takes: []string{"name"}, do: func(ctx context.Context, q url.Values) (any, error) { return whoMay(ctx, q.Get("name")) }},
	}
}

func bucketCalls(all Buckets, names Accounts) map[string]call {
	usage := func(ctx context.Context, name string) (BucketUsage, error) {
		u, err := all.Usage(ctx, name)
		return newBucketUsage(name, u), err
	}
	return map[string]call{
		"GET buckets": {takes: []string{"prefix", "after"}, do: func(ctx context.Context, q url.Values) (any, error) {
			list, more, err := all.ListBuckets(ctx, q.Get("prefix"), q.Get("after"), bucketsPage)
			page := BucketPage{Buckets: make([]Bucket, 0, len(list))}
			for i := range list {
				page.Buckets = append(page.Buckets, Bucket{list[i].Name, list[i].Owner, list[i].Created})
			}
			if more && len(list) > 0 {
				page.After = list[len(list)-1].Name
			}
			return page, err
		}},
		"GET usage": {takes: []string{"prefix", "after", "users"}, do: func(ctx context.Context, q url.Values) (any, error) {
			users, err := boolean(q, "users")
			if err != nil {
				return nil, err
			}
			if !users {
				return usages(ctx, all, nil, q.Get("prefix"), q.Get("after"))
			}
			return usages(ctx, all, names, q.Get("prefix"), q.Get("after"))
		}},
		"GET buckets/usage": {takes: []string{"name"}, do: func(ctx context.Context, q url.Values) (any, error) {
			return usage(ctx, q.Get("name"))
		}},
		"POST buckets/quota": change([]string{"name", "bytes"}, func(ctx context.Context, q url.Values) (any, error) {
			n, err := number(q, "bytes")
			if err != nil {
				return nil, err
			}
			if err := all.SetQuota(ctx, q.Get("name"), n); err != nil {
				return nil, err
			}
			return usage(ctx, q.Get("name"))
		}),
	}
}
