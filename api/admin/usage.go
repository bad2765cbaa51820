package admin

import (
	"context"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster/growth"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
)

// OwnedUsage holds a bucket's usage and the bucket's owner.
type OwnedUsage struct {
	BucketUsage
	Owner string      `json:"owner"`           // canonical ID of an account
	Users []UserUsage `json:"users,omitempty"` // set only if per-user usage was requested
}

// UserUsage is the amount of data that one user has stored in a bucket.
type UserUsage struct {
	ID       string `json:"id"`            // unique ID of a user or role, ID of an account, or object.AnonymousWriter
	ARN      string `json:"arn,omitempty"` // empty if the user was deleted or has no ARN
	Objects  int64  `json:"objects"`
	Versions int64  `json:"versions"`
	Bytes    int64  `json:"bytes"`
}

// UsagePage holds the usage of one page of buckets, sorted by bucket name. After is the cursor for
// the next page, and is empty on the last page.
type UsagePage struct {
	Buckets []OwnedUsage `json:"buckets"`
	After   string       `json:"after,omitempty"`
}

// Growth provides the cluster's daily usage history. It is implemented by *growth.Recorder.
type Growth interface {
	Days(ctx context.Context) ([]growth.Day, error)
}

// UsageDays holds the recorded daily usage of the last month, oldest first.
type UsageDays struct {
	Days []growth.Day `json:"days"`
}

// UsageRange is the request of ListUsage.
type UsageRange struct {
	BucketRange
	Users bool `query:"users"` // include the usage per user
}

// ListUsage returns the usage of one page of buckets, optionally per user.
var ListUsage = declare("GET usage", policy.AdminDataUsageInfo, func(ctx context.Context, c *call, r UsageRange) (*UsagePage, error) {
	if r.Users {
		return listUsage(ctx, c.cfg.Buckets, c.cfg.Accounts, r.Prefix, r.After)
	}
	return listUsage(ctx, c.cfg.Buckets, nil, r.Prefix, r.After)
})

// GetUsageDays returns the daily usage of the last month.
var GetUsageDays = declare("GET usage/days", policy.AdminDataUsageInfo, func(ctx context.Context, c *call, _ None) (UsageDays, error) {
	days, err := c.cfg.Growth.Days(ctx)
	return UsageDays{days}, err
})

const (
	// usagePageSize is the maximum number of buckets in one usage response. Computing a bucket's
	// usage requires a query to every metadata group.
	usagePageSize = 200
	// maxConcurrentUsage is the number of buckets queried in parallel.
	maxConcurrentUsage = 8
	// userUsagePageSize replaces usagePageSize when per-user usage is requested, because a bucket
	// can have thousands of users.
	userUsagePageSize = 20
)

// usageByUser returns a bucket's total usage and its usage per user, sorted by user ID.
func usageByUser(ctx context.Context, buckets Buckets, accounts *access.Store, bucket string) (object.Usage, []UserUsage, error) {
	sum, writers, err := buckets.UsageByWriter(ctx, bucket)
	if err != nil {
		return sum, nil, err
	}
	users := make([]UserUsage, 0, len(writers))
	for _, id := range slices.Sorted(maps.Keys(writers)) {
		u := writers[id]
		arn, err := writerARN(ctx, accounts, id)
		if err != nil {
			return sum, nil, err
		}
		users = append(users, UserUsage{id, arn, u.Objects, u.Versions, u.Bytes})
	}
	return sum, users, nil
}

func writerARN(ctx context.Context, accounts *access.Store, id string) (string, error) {
	account, name, federated := strings.Cut(id, ":")
	switch {
	case id == object.AnonymousWriter, id == policy.LogDelivery:
		return "", nil
	case federated:
		return "arn:aws:sts::" + account + ":federated-user/" + name, nil
	case strings.Trim(id, "0123456789") == "":
		return access.RootARN(id), nil
	}
	arn, _, err := accounts.PrincipalName(ctx, id)
	return arn, err
}

// listUsage returns the usage of the next page of buckets. If accounts is not nil, the usage is
// broken down by user. Buckets that are deleted during the listing are omitted.
func listUsage(ctx context.Context, buckets Buckets, accounts *access.Store, prefix, after string) (*UsagePage, error) {
	length := usagePageSize
	if accounts != nil {
		length = userUsagePageSize
	}
	list, more, err := buckets.ListBuckets(ctx, prefix, after, length)
	if err != nil {
		return nil, err
	}
	sums, errs, users := make([]object.Usage, len(list)), make([]error, len(list)), make([][]UserUsage, len(list))
	g, groupCtx := errgroup.WithContext(ctx) // an unavailable group affects every bucket, so stop at the first error
	g.SetLimit(maxConcurrentUsage)
	for i := range list {
		g.Go(func() error {
			if err := groupCtx.Err(); err != nil {
				return err
			}
			if accounts == nil {
				sums[i], errs[i] = buckets.Usage(groupCtx, list[i].Name)
			} else {
				sums[i], users[i], errs[i] = usageByUser(groupCtx, buckets, accounts, list[i].Name)
			}
			if kind.Is(errs[i], kind.NoSuchBucket) {
				return nil
			}
			return errs[i]
		})
	}
	if g.Wait() != nil || ctx.Err() != nil {
		return nil, context.Cause(groupCtx)
	}
	page := &UsagePage{Buckets: make([]OwnedUsage, 0, len(list))}
	for i, u := range sums {
		if errs[i] == nil {
			page.Buckets = append(page.Buckets, OwnedUsage{newBucketUsage(list[i].Name, u), list[i].Owner, users[i]})
		}
	}
	if more && len(list) > 0 {
		page.After = list[len(list)-1].Name
	}
	return page, nil
}

// ForEachUsage calls fn with the usage of each bucket.
func ForEachUsage(ctx context.Context, buckets Buckets, fn func(*OwnedUsage)) error {
	for after := ""; ; {
		page, err := listUsage(ctx, buckets, nil, "", after)
		if err != nil {
			return err
		}
		for i := range page.Buckets {
			fn(&page.Buckets[i])
		}
		if after = page.After; after == "" {
			return nil
		}
	}
}
