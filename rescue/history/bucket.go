package history

import (
	"encoding/binary"
	"errors"
	"strings"

	"holdfast/proto/metapb"
)

// maxQuota is the largest quota share that a group can hold, in bytes.
const maxQuota = 1 << 60

func (g *Group) bucketState(bucket []byte) *closeState {
	c := g.closed[string(bucket)]
	if c == nil {
		b, err := g.records.Get(recordKey(tableClosed, bucket))
		g.setErr(err)
		c = &closeState{closed: b != nil}
		if len(b) == 8 {
			c.turn = binary.BigEndian.Uint64(b)
		}
		g.closed[string(bucket)] = c
	}
	return c
}

// keyFence returns the lowest revision of a bucket that may admit an SSE-C envelope.
func (g *Group) keyFence(bucket []byte) uint64 {
	fence, ok := g.fences[string(bucket)]
	if !ok {
		b, err := g.records.Get(recordKey(tableKeyFence, bucket))
		g.setErr(err)
		if len(b) == 8 {
			fence = binary.BigEndian.Uint64(b)
		}
		g.fences[string(bucket)] = fence
	}
	return fence
}

// isFenced reports whether the bucket's key fence prevents the command from storing env.
func (c *command) isFenced(env *metapb.Envelope) bool {
	return env != nil && env.Method == 0 && c.KeyRevision < c.g.keyFence(c.Bucket)
}

var errFound = errors.New("found")

// closeBucket stops an empty bucket from accepting writes. It does nothing if the bucket has
// versions.
func (g *Group) closeBucket(bucket []byte, op *metapb.CloseBucket) {
	c := g.bucketState(bucket)
	if c.turn > op.Turn || !g.isBucketEmpty(bucket) {
		return
	}
	c.closed, c.turn = true, op.Turn
	if op.KeepUploads {
		return
	}
	c.uploadsAborted = true
	g.fences[string(bucket)] = 0
	g.usage[string(bucket)] = &metapb.Usage{}
	for _, u := range g.uploads {
		if u.bucket == string(bucket) {
			u.Upload = nil
		}
	}
}

// isBucketEmpty reports whether the bucket has no versions in this group.
func (g *Group) isBucketEmpty(bucket []byte) bool {
	for object, versions := range g.objects {
		if len(versions) > 0 && strings.HasPrefix(object, string(bucket)) {
			return false
		}
	}
	err := g.records.Walk(recordKey(tableVersion, bucket), func(key, _ []byte) error {
		object, _, _ := splitObjectKey(key[1:])
		if _, changed := g.objects[string(object)]; !changed {
			return errFound
		}
		return nil
	})
	if !errors.Is(err, errFound) {
		g.setErr(err)
	}
	return err == nil
}

func (g *Group) bucketUsage(bucket []byte) *metapb.Usage {
	u := g.usage[string(bucket)]
	if u == nil {
		u = &metapb.Usage{}
		g.loadRecord(recordKey(tableUsage, bucket), u)
		g.usage[string(bucket)] = u
	}
	return u
}

// updateUsage adjusts the bucket's usage for a version that is added (sign 1) or removed (sign -1).
func (g *Group) updateUsage(bucket []byte, m *metapb.Manifest, sign int) {
	u := g.bucketUsage(bucket)
	switch {
	case m.DeleteMarker:
	case sign > 0:
		u.Bytes += m.Size
	default:
		u.Bytes -= min(u.Bytes, m.Size)
	}
}

// fitsQuota reports whether size additional bytes fit within the group's share of the bucket's
// quota.
func (g *Group) fitsQuota(bucket []byte, size uint64) bool {
	u := g.bucketUsage(bucket)
	return size == 0 || !u.Limited || u.Bytes <= u.GrantedBytes && size <= u.GrantedBytes-u.Bytes
}

// grantQuota changes the group's share of the bucket's quota.
func (g *Group) grantQuota(bucket []byte, grant *metapb.GrantQuota) {
	u := g.bucketUsage(bucket)
	switch {
	case grant.QuotaRevision < u.QuotaRevision || grant.AddBytes > maxQuota || grant.TakeBytes > maxQuota:
		return
	case grant.Unlimited:
		u.Limited, u.GrantedBytes, u.QuotaRevision = false, 0, grant.QuotaRevision
	case grant.Start && (grant.QuotaRevision > u.QuotaRevision || !u.Limited):
		u.Limited, u.GrantedBytes, u.QuotaRevision = true, u.Bytes+grant.AddBytes, grant.QuotaRevision
	case !u.Limited || grant.QuotaRevision > u.QuotaRevision:
		return
	case !grant.Start:
		u.GrantedBytes = min(u.GrantedBytes+grant.AddBytes, maxQuota)
	}
	if u.Limited && u.GrantedBytes > u.Bytes {
		u.GrantedBytes -= min(grant.TakeBytes, u.GrantedBytes-u.Bytes)
	}
}
