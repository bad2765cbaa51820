package fsm

import (
	"hash/maphash"
	"sync"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// DeletedCache holds the sequence numbers of versions that were recently deleted by ID. A client
// that deletes versions while listing them may pass a deleted version as the marker for the next
// page. The cached sequence number lets the listing resume at the right position.
//
// The cache is local to one replica and is not replicated. After a cache miss, the listing is still
// complete, but it repeats the newer versions of the key. The zero value is ready to use. A
// DeletedCache is safe for concurrent use.
type DeletedCache struct {
	mu   sync.Mutex
	hash maphash.Hash // reused so that the seed stays the same
	ring []deletedVersion
	next int
}

// deletedVersion is a cache entry, identified by a hash of the bucket, key and version ID.
type deletedVersion struct{ hash, sequence uint64 }

// deletedCacheSize is the number of 16-byte entries in a DeletedCache. Each group can cache 16
// listing pages' worth of deleted versions.
const deletedCacheSize = 16 << 10

// DeletedVersions is implemented by a Reader that has a DeletedCache.
type DeletedVersions interface {
	// DeletedVersion returns the sequence number of a deleted version, or 0 if it is not cached.
	// versionID is nil for a null version.
	DeletedVersion(bucket []byte, key string, versionID []byte) uint64
}

func (d *DeletedCache) hashVersion(bucket []byte, key string, versionID []byte) uint64 {
	d.hash.Reset()
	_, _ = d.hash.Write(bucket)
	_, _ = d.hash.WriteString(key)
	_ = d.hash.WriteByte(byte(len(versionID)))
	_, _ = d.hash.Write(versionID)
	return d.hash.Sum64()
}

// Observe updates the cache with an applied command and its result.
func (d *DeletedCache) Observe(cmd *metapb.Command, res *metapb.Result) {
	c, m := cmd.GetDeleteVersion(), res.GetManifest()
	if c == nil || m.GetSequence() == 0 || len(c.VersionId) == 0 && !c.NullVersion {
		return
	}
	version := m.VersionId
	if m.NullVersion {
		version = nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	v := deletedVersion{d.hashVersion(cmd.Bucket, cmd.Key, version), m.Sequence}
	if len(d.ring) < deletedCacheSize {
		d.ring = append(d.ring, v)
		return
	}
	d.ring[d.next] = v
	d.next = (d.next + 1) % deletedCacheSize
}

// DeletedVersion implements DeletedVersions.
func (d *DeletedCache) DeletedVersion(bucket []byte, key string, versionID []byte) (sequence uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	name := d.hashVersion(bucket, key, versionID)
	for _, v := range d.ring {
		if v.hash == name { // a key can have several deleted null versions; use the newest
			sequence = max(sequence, v.sequence)
		}
	}
	return sequence
}

// missingVersionAnswer returns the NoSuchVersion response to q. If the requested version was
// deleted and its sequence number is cached, the response includes a manifest that holds only that
// number.
func missingVersionAnswer(r Reader, q *metapb.Query) *metapb.Answer {
	a := &metapb.Answer{Kind: uint32(kind.NoSuchVersion), Message: errNoSuchVersion.Error()}
	cache, ok := r.(DeletedVersions)
	if !ok {
		return a
	}
	if sequence := cache.DeletedVersion(q.Bucket, q.Key, q.GetGetVersion().VersionId); sequence > 0 {
		a.Manifest = &metapb.Manifest{Sequence: sequence}
	}
	return a
}
