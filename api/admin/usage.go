package admin

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"holdfast/cluster/growth"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
)

// OwnedUsage is what a bucket has, and whose it is.
type OwnedUsage struct {
	BucketUsage
	Owner string      `json:"owner"`           // canonical ID of an account
	Users []UserUsage `json:"users,omitempty"` // if the call asks for them
}

// UserUsage is what a user stored in a bucket.
type UserUsage struct {
	ID       string `json:"id"`            // unique ID of a user or role, ID of an account, or object.AnonymousWriter
	ARN      string `json:"arn,omitempty"` // "": the user was deleted, or has none
	Objects  int64  `json:"objects"`
	Versions int64  `json:"versions"`
	Bytes    int64  `json:"bytes"`
}

// UsagePage is a page of buckets by name; After begins the next one, "" with the last.
type UsagePage struct {
	Buckets []OwnedUsage `json:"buckets"`
	After   string       `json:"after,omitempty"`
}

// Growth is how the cluster grew; *growth.Recorder knows it.
type Growth interface {
	Days(ctx context.Context) ([]growth.Day, error)
}

// UsageDays are the days of the last month that are known, oldest first.
type UsageDays struct {
	Days []growth.Day `json:"days"`
}

func growthCalls(g Growth) map[string]call {
	return map[string]call{"GET usage/days": {do: func(ctx context.Context, _ url.Values) (any, error) {
		days, err := g.Days(ctx)
		return UsageDays{days}, err
	}}}
}

const (
	// usagePage is how many buckets one call adds up: each asks all metadata groups.
	usagePage = 200
	// usageAtOnce is how many are asked about at the same time.
	usageAtOnce = 8
	// usersPage takes the place of usagePage where users are asked for: a bucket can have thousands.
	usersPage = 20
)

// usersOf is what a bucket has, and who stored it, by ID.
func usersOf(ctx context.Context, all Buckets, names Accounts, bucket string) (object.Usage, []UserUsage, error) {
	sum, writers, err := all.Writers(ctx, bucket)
	if err != nil {
		return sum, nil, err
	}
	users := make([]UserUsage, 0, len(writers))
	for _, id := range slices.Sorted(maps.Keys(writers)) {
		u := writers[id]
		arn, err := arnOf(ctx, names, id)
		if err != nil {
			return sum, nil, err
		}
		users = append(users, UserUsage{id, arn, u.Objects, u.Versions, u.Bytes})
	}
	return sum, users, nil
}

func arnOf(ctx context.Context, names Accounts, id string) (string, error) {
	account, name, federated := strings.Cut(id, ":")
	switch {
	case id == object.AnonymousWriter, id == policy.LogDelivery:
		return "", nil
	case federated:
		return "arn:aws:sts::" + account + ":federated-user/" + name, nil
	case strings.Trim(id, "0123456789") == "":
		return access.RootARN(id), nil
	}
	arn, _, err := names.PrincipalName(ctx, id)
	return arn, err
}

// usages adds up what the next buckets have, and each of their users if names is there. A bucket that is deleted meanwhile is left out.
func usages(ctx context.Context, all Buckets, names Accounts, prefix, after string) (*UsagePage, error) {
	length := usagePage
	if names != nil {
		length = usersPage
	}
	list, more, err := all.ListBuckets(ctx, prefix, after, length)
	if err != nil {
		return nil, err
	}
	sums, errs, users := make([]object.Usage, len(list)), make([]error, len(list)), make([][]UserUsage, len(list))
	slots := make(chan struct{}, usageAtOnce)
	ctx, stop := context.WithCancelCause(ctx) // a group that does not answer fails all buckets alike
	defer stop(nil)
	var wg sync.WaitGroup
	for i := range list {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if ctx.Err() != nil {
				return
			}
			if names == nil {
				sums[i], errs[i] = all.Usage(ctx, list[i].Name)
			} else {
				sums[i], users[i], errs[i] = usersOf(ctx, all, names, list[i].Name)
			}
			if errs[i] != nil && !kind.Is(errs[i], kind.NoSuchBucket) {
				stop(errs[i])
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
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

// EachUsage calls use for each bucket.
func EachUsage(ctx context.Context, all Buckets, use func(*OwnedUsage)) error {
	for after := ""; ; {
		page, err := usages(ctx, all, nil, "", after)
		if err != nil {
			return err
		}
		for i := range page.Buckets {
			use(&page.Buckets[i])
		}
		if after = page.After; after == "" {
			return nil
		}
	}
}
