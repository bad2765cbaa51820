package fsm

import (
	"bytes"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// Skipper is implemented by a Reader that caches the key ranges that a listing can skip. The Reader
// must invalidate a range when a key in that range is written.
type Skipper interface {
	// SkippableUntil returns the end of the cached range [key, end) that a listing can skip, or nil
	// if there is no such range. listable reports whether end is itself the key of a record that
	// can be listed.
	SkippableUntil(key []byte) (end []byte, listable bool)
	// MarkSkippable records that the range [from, end) contains nothing to list.
	MarkSkippable(from, end []byte, listable bool)
}

// pager iterates over a bucket's S3 keys in one table, and uses the delimiter to group them into
// common prefixes. It seeks past the keys under a common prefix, so its cost is proportional to the
// page size. If the Skipper has cached the next key, the pager does not need to seek at all.
type pager struct {
	it          Iterator
	storePrefix []byte // prefix of all store keys in the listing
	base        int    // offset of the S3 key within a store key
	prefix      string
	delimiter   []byte
	limit       int
	entries     []*metapb.Entry
	truncated   bool

	skipper   Skipper // nil if the Reader caches no ranges
	emptyFrom []byte  // start of the current range with nothing to list
	didSeek   bool    // whether that range started with a seek
	hidden    int     // number of keys skipped in that range
	done      bool
}

// minHiddenRun is the number of consecutive keys that a listing must skip before their range is
// worth caching.
const minHiddenRun = 32

func newPager(r Reader, table byte, bucket []byte, prefix, delimiter string, limit uint32) (*pager, error) {
	if len(prefix) > maxKeyLen || len(delimiter) > maxKeyLen {
		return nil, reject(kind.InvalidArgument, "prefix or delimiter is longer than the maximum key length")
	}
	p := &pager{base: bucketTableLen, prefix: prefix, delimiter: []byte(delimiter), limit: int(min(limit, maxPage))}
	p.storePrefix = appendEscaped(tableKey(table, bucket), prefix)
	p.skipper, _ = r.(Skipper)
	p.it = r.Iterate(p.storePrefix)
	return p, nil
}

// pageStartKey returns the store key at which to resume a listing whose previous page ended at
// afterKey. It returns nil if no key can follow.
//
//   - If afterPrefix is true, the page starts after all keys that begin with afterKey.
//   - Otherwise, if afterSuffix is nil, the page starts after all records for afterKey.
//   - Otherwise, the page starts after the record for afterKey whose store key ends in afterSuffix.
func pageStartKey(table byte, bucket []byte, prefix, afterKey string, afterPrefix bool, afterSuffix []byte) []byte {
	first := appendEscaped(tableKey(table, bucket), prefix)
	b := tableKey(table, bucket)
	switch {
	case afterKey == "":
		return first
	case afterPrefix:
		b = prefixSuccessor(appendEscaped(b, afterKey))
	case afterSuffix != nil:
		b = append(append(append(appendEscaped(b, afterKey), 0, endByte), afterSuffix...), 0)
	default:
		b = append(appendEscaped(b, afterKey), 0, endByte+1)
	}
	if b != nil && bytes.Compare(b, first) < 0 {
		return first
	}
	return b
}

// seek moves to the first key at or after start that may need to be listed individually. Cached
// common prefixes that lie before that key are added to the page.
func (p *pager) seek(start []byte) {
	for p.emptyFrom, p.hidden = start, 0; start != nil; p.emptyFrom = start {
		to, listable := p.cachedSkip(start)
		switch {
		case to == nil:
			p.didSeek = true
			p.it.Seek(start)
			return
		case !bytes.HasPrefix(to, p.storePrefix):
			p.done = true
			return
		}
		common := ""
		if listable {
			if key, _, ok := splitKey(to[p.base:]); ok {
				common = p.commonPrefix(key)
			}
		}
		if common == "" {
			p.didSeek = !listable
			p.it.Seek(to)
			return
		}
		if p.checkFull() {
			return
		}
		start = p.addCommonPrefix(common)
	}
	p.done = true
}

// hasMore reports whether the iterator is positioned on a key and the page is not yet complete.
func (p *pager) hasMore() bool {
	if p.done || p.truncated {
		return false
	}
	if p.it.Valid() {
		return true
	}
	if end := prefixSuccessor(bytes.Clone(p.storePrefix)); end != nil {
		p.recordEmptyRange(end, false)
	}
	return false
}

func (p *pager) cachedSkip(key []byte) (end []byte, listable bool) {
	if p.skipper == nil {
		return nil, false
	}
	return p.skipper.SkippableUntil(key)
}

// recordEmptyRange marks the range from p.emptyFrom to end as skippable. It does so only if caching
// the range would let later listings avoid a seek past a common prefix or a scan over many keys.
func (p *pager) recordEmptyRange(end []byte, listable bool) {
	if p.skipper != nil && (p.didSeek && len(p.delimiter) > 0 || p.hidden >= minHiddenRun) {
		p.skipper.MarkSkippable(p.emptyFrom, end, listable)
	}
	p.didSeek, p.hidden = false, 0
}

// skipHidden advances past a key that is not listed, such as a delete marker.
func (p *pager) skipHidden() {
	if p.hidden == 0 && !p.didSeek {
		p.emptyFrom = bytes.Clone(p.it.Key())
	}
	if p.hidden++; p.hidden%minHiddenRun == 1 {
		if to, _ := p.cachedSkip(p.it.Key()); to != nil {
			p.it.Seek(to)
			return
		}
	}
	p.it.Next()
}

// admitKey marks the current key as listable and reports whether it fits in the page.
func (p *pager) admitKey() bool {
	p.recordEmptyRange(p.it.Key(), true)
	return !p.checkFull()
}

// checkFull reports whether the page is full, and marks a full page as truncated. It must be called
// before an entry is added.
func (p *pager) checkFull() bool {
	p.truncated = len(p.entries) >= p.limit
	return p.truncated
}

// commonPrefix returns the common prefix that key belongs to, or "" if there is none.
func (p *pager) commonPrefix(key []byte) string {
	if len(p.delimiter) == 0 || len(key) < len(p.prefix) {
		return ""
	}
	i := bytes.Index(key[len(p.prefix):], p.delimiter)
	if i < 0 {
		return ""
	}
	return string(key[:len(p.prefix)+i+len(p.delimiter)])
}

// addCommonPrefix adds a common prefix to the page and returns the first store key after it.
func (p *pager) addCommonPrefix(prefix string) []byte {
	p.entries = append(p.entries, &metapb.Entry{Key: prefix, CommonPrefix: true})
	return prefixSuccessor(appendEscaped(bytes.Clone(p.storePrefix[:p.base]), prefix))
}

// foldIntoPrefix adds the common prefix of key to the page and seeks past all keys with that
// prefix. It returns false if key has no common prefix.
func (p *pager) foldIntoPrefix(key []byte) (folded bool) {
	common := p.commonPrefix(key)
	if common != "" {
		p.seek(p.addCommonPrefix(common))
	}
	return common != ""
}

func (p *pager) answer() *metapb.Answer {
	return &metapb.Answer{Entries: p.entries, Truncated: p.truncated}
}

// currentKey returns the S3 key at the iterator's position and the rest of the store key.
func (p *pager) currentKey() (key, rest []byte, err error) {
	k := p.it.Key()
	if len(k) >= p.base {
		if key, rest, ok := splitKey(k[p.base:]); ok && len(key) >= len(p.prefix) {
			return key, rest, nil
		}
	}
	return nil, nil, corruptionError("invalid object key", nil)
}
