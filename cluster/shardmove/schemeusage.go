package shardmove

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"holdfast/erasure"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// maxConcurrentUsageQueries is the number of groups that QuerySchemeUsage queries concurrently.
const maxConcurrentUsageQueries = 16

// SchemeUsage describes how much data is stored with each scheme. It excludes inline objects and
// garbage.
type SchemeUsage struct {
	// Counted reports whether the totals cover all data. After a cluster reaches the protocol level
	// release.SchemeChanges, its groups need a short time to count their existing records.
	Counted bool
	// Classes holds the totals of each group, by scheme and size class.
	Classes []*metapb.SchemeUsage
	// Shapes describes how the shards of all data are distributed, with one entry per class and
	// shape. It is complete only if Shaped is set, which requires the protocol level release.Shapes.
	Shapes []Shape
	Shaped bool
}

// Shape describes data whose shards are distributed over nodes and zones in the same way.
type Shape struct {
	Scheme erasure.Scheme
	// PerNode and PerZone hold the number of shards in each node and zone, in descending order. They
	// omit shards that have no drive.
	PerNode, PerZone []byte
	// Drives includes every drive that holds such data, with the location at which it was counted.
	Drives []fsm.DriveLocation
}

// Amount is a quantity of data.
type Amount struct {
	Count  int64 // data IDs: objects, or parts of multipart objects
	Bytes  int64 // excluding parity
	Stored int64 // bytes including parity
}

func (a *Amount) add(u *metapb.SchemeUsage, s erasure.Scheme) {
	a.Count, a.Bytes, a.Stored = a.Count+int64(u.Count), a.Bytes+int64(u.Bytes), a.Stored+s.StoredBytes(int64(u.Bytes))
}

// SchemeAmount is the amount of data that is stored with one scheme.
type SchemeAmount struct {
	Scheme erasure.Scheme
	Amount
	// Pending is the part of the data that has to be re-encoded.
	Pending Amount
}

// QuerySchemeUsage returns the current totals of all groups. It takes one small query per group,
// and requires the protocol level release.SchemeChanges.
func QuerySchemeUsage(ctx context.Context, m Metadata) (SchemeUsage, error) {
	groups := make([]SchemeUsage, m.Groups())
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.SetLimit(maxConcurrentUsageQueries)
	for i := range groups {
		tasks.Go(func() (err error) {
			groups[i], err = QueryGroupSchemeUsage(ctx, m, uint32(i+1))
			return err
		})
	}
	if err := tasks.Wait(); err != nil {
		return SchemeUsage{}, err
	}
	total := SchemeUsage{Counted: true, Shaped: true}
	for _, g := range groups {
		total.Counted, total.Classes = total.Counted && g.Counted, append(total.Classes, g.Classes...)
		total.Shaped, total.Shapes = total.Shaped && g.Shaped, append(total.Shapes, g.Shapes...)
	}
	return total, nil
}

// QueryGroupSchemeUsage returns the current totals of one group.
func QueryGroupSchemeUsage(ctx context.Context, m Metadata, group uint32) (SchemeUsage, error) {
	a, err := m.Query(ctx, group, &metapb.Query{Op: &metapb.Query_GetSchemeUsage{GetSchemeUsage: &metapb.GetSchemeUsage{}}})
	if err != nil {
		return SchemeUsage{}, fmt.Errorf("shardmove: query the schemes of group %d: %w", group, err)
	}
	usage := SchemeUsage{Counted: a.Counted, Classes: a.SchemeUsage, Shaped: a.ShapeIndex.GetCounted()}
	for _, c := range a.SchemeUsage {
		var count uint64
		for _, s := range c.Shapes {
			count += s.Count
			usage.Shapes = append(usage.Shapes, Shape{classScheme(c), s.PerNode, s.PerZone, fsm.ShapeDrives(a.ShapeIndex, s)})
		}
		usage.Shaped = usage.Shaped && count == c.Count
	}
	return usage, nil
}

func classScheme(u *metapb.SchemeUsage) erasure.Scheme {
	return erasure.Scheme{K: int(u.K), M: int(u.M)}
}

// classLength returns a representative data length for the size class of u.
func classLength(u *metapb.SchemeUsage) int64 { return int64(u.SizeClass) * erasure.SealedChunk }

// IsPending reports whether the data of a class has to be re-encoded under policy p.
func IsPending(u *metapb.SchemeUsage, p erasure.Policy) bool {
	return !p.Accepts(classScheme(u), classLength(u))
}

// ByScheme returns one entry per scheme in use, starting with the scheme that has the fewest parity
// shards. The policy determines which data is pending.
func (u SchemeUsage) ByScheme(p erasure.Policy) []SchemeAmount {
	var all []SchemeAmount
	for _, c := range u.Classes {
		s := classScheme(c)
		i := slices.IndexFunc(all, func(a SchemeAmount) bool { return a.Scheme == s })
		if i < 0 {
			i, all = len(all), append(all, SchemeAmount{Scheme: s})
		}
		if all[i].add(c, s); IsPending(c, p) {
			all[i].Pending.add(c, s)
		}
	}
	slices.SortFunc(all, func(a, b SchemeAmount) int {
		return cmp.Or(cmp.Compare(a.Scheme.M, b.Scheme.M), cmp.Compare(b.Scheme.K, a.Scheme.K))
	})
	return all
}

// Pending returns the amount of data that has to be re-encoded under policy p, measured before and
// after re-encoding. The rebalance rate limit applies to the bytes written, which is after.Stored.
func (u SchemeUsage) Pending(p erasure.Policy) (before, after Amount) {
	for _, c := range u.Classes {
		if IsPending(c, p) {
			before.add(c, classScheme(c))
			after.add(c, p.SchemeFor(classLength(c)))
		}
	}
	return before, after
}

// SmallDataOverhead returns the extra bytes used by small data that is stored with fewer data
// shards than the cluster's scheme has. Re-encoding frees these bytes if Policy.FullWidth is set.
func (u SchemeUsage) SmallDataOverhead(p erasure.Policy) (bytes int64) {
	for _, c := range u.Classes {
		if !IsPending(c, p) {
			bytes += classScheme(c).StoredBytes(int64(c.Bytes)) - p.Scheme.StoredBytes(int64(c.Bytes))
		}
	}
	return bytes
}
