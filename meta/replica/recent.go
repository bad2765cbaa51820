package replica

import (
	"bytes"

	"holdfast/meta/fsm"
)

const (
	// cachedKeyLen is the length of the keys whose values are cached. It matches the per-bucket
	// keys that every command reads (usage, and whether the bucket is closed). It also matches some
	// data ID keys, which is harmless.
	recentKeyLen = 17
	// maxCachedValues limits the number of cached values, and maxCachedValueLen the size of each in
	// bytes.
	maxRecent      = 64
	maxRecentValue = 256
)

// valueCache holds the values that a replica's applier has recently read or written. The applier is
// the only writer, so the cache matches the KV as long as its transactions commit. It is not safe
// for concurrent use.
type recent struct {
	values  map[string][]byte // a nil value means that the key does not exist
	buckets fsm.Tally
}

// isCacheable reports whether key is a per-bucket key or an event counter.
func remembers(key []byte) bool { return len(key) == recentKeyLen || fsm.CountsEvents(key) }

func (c *recent) get(key []byte) (value []byte, ok bool) {
	if c == nil || !remembers(key) {
		return nil, false
	}
	value, ok = c.values[string(key)]
	return value, ok
}

func (c *recent) put(key, value []byte) {
	if c == nil || !remembers(key) {
		return
	}
	if len(value) > maxRecentValue {
		delete(c.values, string(key))
		return
	}
	if c.values == nil || len(c.values) >= maxRecent {
		c.values = make(map[string][]byte, maxRecent)
	}
	c.values[string(key)] = bytes.Clone(value)
}

func (c *recent) forget() { *c = recent{} }
