package fsm

import (
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

var errQuota error = &rejection{kind.QuotaExceeded, "The request would exceed the bucket quota."}

// usageDelta is a command's change to the usage of its bucket.
type usageDelta struct{ objects, versions, markers, bytes int64 }

// addTo applies the delta to u.
func (d *usageDelta) addTo(u *metapb.Usage) {
	u.Objects, u.Versions = addClamped(u.Objects, d.objects), addClamped(u.Versions, d.versions)
	u.DeleteMarkers, u.Bytes = addClamped(u.DeleteMarkers, d.markers), addClamped(u.Bytes, d.bytes)
}

// updateUsage calls update with the bucket's pending usage delta. If the version records a writer,
// updateUsage also calls update with that writer's delta.
func (a *applier) updateUsage(c *metapb.Current, update func(*usageDelta)) {
	update(&a.usageChange)
	if c.Writer != "" {
		update(a.deltaForWriter(c.Writer))
	}
}

// countVersion accounts for a version being added (sign 1) or removed (sign -1).
func (a *applier) countVersion(c *metapb.Current, sign int64) {
	a.updateUsage(c, func(d *usageDelta) {
		if c.DeleteMarker {
			d.markers += sign
			return
		}
		d.versions += sign
		d.bytes += sign * int64(c.Size)
	})
}

// updateObjectCount adjusts the object count when next replaces cur as a key's current version.
// Either argument may be nil.
func (a *applier) updateObjectCount(cur, next *metapb.Current) {
	if cur != nil && !cur.DeleteMarker {
		a.updateUsage(cur, func(d *usageDelta) { d.objects-- })
	}
	if next != nil && !next.DeleteMarker {
		a.updateUsage(next, func(d *usageDelta) { d.objects++ })
	}
}

func usageKey(bucket []byte) []byte { return tableKey(tableUsage, bucket) }

func loadUsage(r Reader, bucket []byte) (*metapb.Usage, error) {
	u := &metapb.Usage{}
	_, err := loadRecord(r, usageKey(bucket), "usage", u)
	return u, err
}

// initialUsage returns the bucket's usage before this command.
func (a *applier) initialUsage() (u *metapb.Usage, err error) {
	if a.usage == nil {
		a.usage, err = loadUsage(a.s, a.cmd.Bucket)
	}
	return a.usage, err
}

// saveUsage stores the bucket's usage at the end of a command. It does not access the store if the
// usage is unchanged.
func (a *applier) saveUsage() error {
	if a.usageChange == (usageDelta{}) {
		return nil
	}
	u, err := a.initialUsage()
	if err != nil {
		return err
	}
	a.usageChange.addTo(u)
	return a.putUsage(u)
}

// addClamped returns n+delta, or 0 if the sum would be negative. Clamping keeps an inaccurate
// counter from wrapping around or stopping the group.
func addClamped(n uint64, delta int64) uint64 {
	if delta < 0 && uint64(-delta) > n {
		return 0
	}
	return n + uint64(delta)
}

// putUsage writes the usage record, or deletes it if the bucket is empty and has no quota.
func (a *applier) putUsage(u *metapb.Usage) error {
	return saveUnlessEmpty(a.s, usageKey(a.cmd.Bucket), u)
}

// checkQuota returns errQuota if adding size bytes would exceed this group's share of the bucket's
// quota. As on other S3 servers, an overwrite needs space for both the old and the new version.
func (a *applier) checkQuota(size uint64) error {
	if size == 0 {
		return nil
	}
	u, err := a.initialUsage()
	if err != nil {
		return err
	}
	if u.Limited && (u.Bytes > u.GrantedBytes || size > u.GrantedBytes-u.Bytes) {
		return errQuota
	}
	return nil
}

// grantQuota changes this group's share of the bucket's quota.
func (a *applier) grantQuota(c *metapb.GrantQuota) (*metapb.Result, error) {
	u, err := loadUsage(a.s, a.cmd.Bucket)
	if err != nil {
		return nil, err
	}
	switch {
	case c.QuotaRevision < u.QuotaRevision:
		return nil, reject(kind.Conflict, "the quota has changed")
	case c.AddBytes > maxQuota || c.TakeBytes > maxQuota:
		return nil, reject(kind.InvalidArgument, "quota must be at most %d bytes", uint64(maxQuota))
	case c.Unlimited:
		u.Limited, u.GrantedBytes, u.QuotaRevision = false, 0, c.QuotaRevision
	case c.Start && (c.QuotaRevision > u.QuotaRevision || !u.Limited):
		u.Limited, u.GrantedBytes, u.QuotaRevision = true, u.Bytes+c.AddBytes, c.QuotaRevision
	case !u.Limited || c.QuotaRevision > u.QuotaRevision:
		return nil, reject(kind.Conflict, "the group has no share of this quota yet")
	case c.Start: // retried command
	default:
		u.GrantedBytes = min(u.GrantedBytes+c.AddBytes, maxQuota)
	}
	taken := uint64(0)
	if u.Limited && u.GrantedBytes > u.Bytes {
		taken = min(c.TakeBytes, u.GrantedBytes-u.Bytes)
		u.GrantedBytes -= taken
	}
	return &metapb.Result{Usage: u, TakenBytes: taken}, a.putUsage(u)
}
