package lifecycle

import (
	"context"
	"strings"

	"holdfast/bucket/lifecycle"
	"holdfast/proto/metapb"
)

// scanVersions processes the bucket's versions in this group, starting after the cursor.
func (g *groupScan) scanVersions(ctx context.Context, b *bucket) error {
	prefix, any := commonRulePrefix(b.rules, func(r *lifecycle.Rule) bool {
		return r.ExpireDays > 0 || !r.ExpireDate.IsZero() || r.Markers == lifecycle.MarkersRemove || r.NoncurrentDays > 0
	})
	if !any {
		return nil
	}
	var keys []*keyScan // this page's keys, including one carried over from the previous page
	q := &metapb.ListVersions{Prefix: prefix, KeyAfter: g.cursor.Key, Limit: uint32(g.cfg.pageSize), Details: true}
	for {
		a, err := g.queryBucket(ctx, b, &metapb.Query{Op: &metapb.Query_ListVersions{ListVersions: q}})
		if err != nil {
			return err
		}
		for _, e := range a.Entries {
			if n := len(keys); n == 0 || keys[n-1].key != e.Key {
				keys = append(keys, &keyScan{groupScan: g, bucket: b, key: e.Key})
			}
			k := keys[len(keys)-1]
			k.pending = append(k.pending, e)
		}
		more := a.Truncated && len(a.Entries) > 0
		if err := g.processKeys(ctx, keys, more); err != nil {
			return err
		}
		g.countScanned(ctx, a)
		if !more {
			return nil
		}
		if n := len(keys); n > 1 {
			g.cursor.Key, keys = keys[n-2].key, keys[n-1:]
		}
		last := a.Entries[len(a.Entries)-1]
		q.KeyAfter, q.SequenceAfter = last.Key, last.Current.GetSequence()
		if err := g.throttle(ctx, len(a.Entries)); err != nil {
			return err
		}
	}
}

// commonRulePrefix returns the longest key prefix that a set of rules has in common. It considers
// only the enabled rules for which match returns true. found is false if there are no such rules.
func commonRulePrefix(c *lifecycle.Config, match func(*lifecycle.Rule) bool) (prefix string, found bool) {
	for i := range c.Rules {
		r := &c.Rules[i]
		switch {
		case !r.Enabled || !match(r):
		case !found:
			prefix, found = r.Filter.Prefix, true
		default:
			for !strings.HasPrefix(r.Filter.Prefix, prefix) {
				prefix = prefix[:len(prefix)-1]
			}
		}
	}
	return strings.ToValidUTF8(prefix, ""), found
}
