package listing

import (
	"context"
	"encoding/base64"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/object"
)

// BucketStore lists buckets. *object.Engine implements it.
type BucketStore interface {
	ListBuckets(ctx context.Context, prefix, after string, limit int) ([]object.BucketInfo, bool, error)
}

// Buckets returns the page of visible buckets that q requests, and the token for the next page.
// All buckets are in serverRegion, so other regions are empty.
func Buckets(ctx context.Context, store BucketStore, q params.Query, serverRegion string,
	visible func(*object.BucketInfo) bool) (buckets []object.BucketInfo, next string, err error) {
	limit, paged, err := q.PageSize("max-buckets", object.MaxBuckets)
	if err != nil {
		return nil, "", err
	}
	if paged && limit == 0 {
		return nil, "", s3err.BadArgument("max-buckets must be between 1 and %d", object.MaxBuckets)
	}
	var after string
	if t := q.Get("continuation-token"); t != "" {
		raw, err := base64.RawURLEncoding.DecodeString(t)
		if err != nil {
			return nil, "", invalidTokenError()
		}
		after = string(raw)
	}
	if region := q.Get("bucket-region"); region != "" && region != serverRegion {
		return nil, "", nil
	}
	// Fetch one extra bucket to detect truncation. Filtering out other accounts' buckets may
	// require more batches.
	for batch := limit + 1; ; batch *= 2 {
		page, rest, err := store.ListBuckets(ctx, q.Get("prefix"), after, min(batch, object.MaxBuckets))
		if err != nil {
			return nil, "", err
		}
		for i := range page {
			switch {
			case !visible(&page[i]):
			case len(buckets) == limit:
				return buckets, base64.RawURLEncoding.EncodeToString([]byte(buckets[limit-1].Name)), nil
			default:
				buckets = append(buckets, page[i])
			}
		}
		if !rest || len(page) == 0 {
			return buckets, "", nil
		}
		after = page[len(page)-1].Name
	}
}
