package miniodisk

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"
)

// Lookup returns a key, which has no versions if it is absent. If offline drives hide the whole
// key, Lookup returns ErrUnavailable.
func (v *Volume) Lookup(ctx context.Context, bucket, key string) (*Key, error) {
	dir := keyPath(bucket, key)
	if !validPath(dir) || strings.HasSuffix(key, dirSuffix) { // MinIO cannot store such a key
		return &Key{Name: key}, nil
	}
	if k := v.cache.get(dir); k != nil {
		return k, nil
	}
	k := v.lookup(ctx, bucket, key)
	err := ctx.Err()
	if err == nil && len(k.Versions) == 0 {
		if err = k.Err; !errors.Is(err, ErrUnavailable) {
			err = v.CheckComplete(ctx)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("miniodisk: look up %q: %w", bucket+"/"+key, err)
	}
	v.cache.put(dir, k)
	return k, nil
}

// lookup reads the set that the key's hash selects in each pool. If the key is not found, it reads
// the other sets too, so that the result does not depend on the distribution algorithm.
func (v *Volume) lookup(ctx context.Context, bucket, key string) *Key {
	dir := keyPath(bucket, key)
	var id uuid
	decoded, _ := hex.DecodeString(strings.ReplaceAll(v.id, "-", ""))
	copy(id[:], decoded)
	hash := sipHash(id, dir[len(bucket)+1:])
	var t tally
	for _, selected := range []bool{true, false} {
		for _, s := range v.sets {
			if selected == (hash%uint64(s.poolSize) == uint64(s.index)) {
				t.add(s, v.readSet(ctx, s, dir))
			}
		}
		if len(t.candidates) > 0 {
			break
		}
	}
	k := v.newKey(bucket, key, t)
	k.findPlaintext(ctx)
	return k
}

// readSet reads a key's metadata from the drives of a set. It waits for slow drives only if the
// vote depends on them.
func (v *Volume) readSet(ctx context.Context, s *erasureSet, dir string) []*metaFile {
	type result struct {
		position int
		file     *metaFile
	}
	files, results := make([]*metaFile, len(s.members)), make(chan result, len(s.members))
	started, pending := make([]bool, len(s.members)), 0
	for _, timeout := range []time.Duration{slowRead, readTimeout} {
		for i, m := range s.members {
			if m == nil {
				files[i] = &metaFile{err: v.openErr}
			} else if !started[i] {
				files[i] = &metaFile{err: timeoutError{m}}
				if started[i] = timeout == readTimeout || m.overdue.Load() <= 0; started[i] {
					pending++
					// The read outlives the request, so that later requests avoid a hung drive.
					go func() { results <- result{i, m.readMetaFile(context.WithoutCancel(ctx), dir)} }()
				}
			}
		}
		for expired := time.After(timeout); pending > 0 && expired != nil; {
			if timeout == readTimeout && s.decided(files) {
				break
			}
			select {
			case r := <-results:
				files[r.position] = r.file
				pending--
			case <-expired:
				expired = nil
			case <-ctx.Done():
				return files
			}
		}
		if pending == 0 && !slices.Contains(started, false) || s.decided(files) {
			break
		}
	}
	return files
}

// decided reports whether the files are enough to decide all votes.
func (s *erasureSet) decided(files []*metaFile) bool {
	var t tally
	t.add(s, files)
	return t.err == nil && !slices.ContainsFunc(t.candidates, func(c *candidate) bool { return c.err != nil })
}

// timeoutError reports a drive that has not responded in time.
type timeoutError struct{ member *member }

func (e timeoutError) Error() string {
	return fmt.Sprintf("%v: %s does not respond", ErrUnavailable, e.member.drive.Name())
}

func (timeoutError) Unwrap() error { return ErrUnavailable }

// sipHash returns SipHash-2-4 of text.
func sipHash(key uuid, text string) uint64 {
	k0, k1 := binary.LittleEndian.Uint64(key[:]), binary.LittleEndian.Uint64(key[8:])
	a, b, c, d := k0^0x736f6d6570736575, k1^0x646f72616e646f6d, k0^0x6c7967656e657261, k1^0x7465646279746573
	rounds := func(n int) {
		for range n {
			a, c = a+b, c+d
			b, d = bits.RotateLeft64(b, 13)^a, bits.RotateLeft64(d, 16)^c
			a, c = bits.RotateLeft64(a, 32)+d, c+b
			b, d = bits.RotateLeft64(b, 17)^c, bits.RotateLeft64(d, 21)^a
			c = bits.RotateLeft64(c, 32)
		}
	}
	padded := make([]byte, len(text)/8*8+8)
	copy(padded, text)
	padded[len(padded)-1] = byte(len(text))
	for word := range slices.Chunk(padded, 8) {
		d ^= binary.LittleEndian.Uint64(word)
		rounds(2)
		a ^= binary.LittleEndian.Uint64(word)
	}
	c ^= 0xff
	rounds(4)
	return a ^ b ^ c ^ d
}

const (
	// minCachedVersions is the number of versions from which a key is cached.
	minCachedVersions = 16
	// maxCachedBytes limits the metadata in the cache, except that the newest key always fits.
	maxCachedBytes = 64 << 20
	// maxCachedKeys limits the time for a search of the cache.
	maxCachedKeys = 64
	// cacheLifetime limits the time for which a key omits the shards of a drive that has returned.
	cacheLifetime = 10 * time.Second
)

// keyCache holds recent keys that have many versions. Without it, looking up each version of a key
// would take quadratic time.
type keyCache struct {
	mu      sync.Mutex
	entries []cachedKey // newest first
}

type cachedKey struct {
	dir   string
	key   *Key
	size  int
	added time.Time
}

func (c *keyCache) get(dir string) *Key {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		if e.dir == dir && time.Since(e.added) < cacheLifetime {
			return e.key
		}
	}
	return nil
}

func (c *keyCache) put(dir string, k *Key) {
	if len(k.Versions) < minCachedVersions || errors.Is(k.Err, ErrUnavailable) {
		return
	}
	size := 0
	for _, f := range k.Versions[0].source.files {
		size += len(cmp.Or(f, &metaFile{}).head)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := []cachedKey{{dir, k, size, time.Now()}}
	for _, e := range c.entries {
		if e.dir != dir && size+e.size <= maxCachedBytes && len(kept) < maxCachedKeys {
			kept, size = append(kept, e), size+e.size
		}
	}
	c.entries = kept
}

func (c *keyCache) remove(dir string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = slices.DeleteFunc(c.entries, func(e cachedKey) bool { return e.dir == dir })
}
