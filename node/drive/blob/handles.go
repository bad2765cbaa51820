package blob

import (
	"sync"
	"sync/atomic"

	"holdfast/internal/vfs"
)

// maxHandles is a soft limit on the number of blob files kept open for reading.
const maxHandles = 128

// handle is a reference-counted open blob file.
type handle struct {
	number   uint64
	file     vfs.File
	refs     int
	lastUsed uint64
	loaded   atomic.Pointer[blockRange] // blocks that the last ReadAhead loaded
	removed  bool                       // no longer cached; the file is closed when the last reference is released
}

// handleCache keeps recently read blob files open, so that reading many blocks of a shard opens its
// file only once.
type handleCache struct {
	open  func(number uint64) (vfs.File, error)
	mu    sync.Mutex
	byNum map[uint64]*handle
	clock uint64
}

func (c *handleCache) init(open func(uint64) (vfs.File, error)) {
	c.open, c.byNum = open, make(map[uint64]*handle)
}

func (c *handleCache) acquire(number uint64) (*handle, error) {
	if h := c.find(number); h != nil {
		return h, nil
	}
	file, err := c.open(number)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if h := c.byNum[number]; h != nil { // another reader opened it first
		file.Close()
		c.retain(h)
		return h, nil
	}
	h := &handle{number: number, file: file}
	c.retain(h)
	c.byNum[number] = h
	c.evict()
	return h, nil
}

func (c *handleCache) find(number uint64) *handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.byNum[number]
	if h != nil {
		c.retain(h)
	}
	return h
}

func (c *handleCache) retain(h *handle) {
	c.clock++
	h.lastUsed = c.clock
	h.refs++
}

// evict closes half of the handles if too many are open, starting with the least recently used.
// Closing many at once amortizes the cost of finding them.
func (c *handleCache) evict() {
	if len(c.byNum) <= maxHandles {
		return
	}
	limit := c.clock - maxHandles/2
	for n, h := range c.byNum {
		if h.refs == 0 && h.lastUsed < limit {
			delete(c.byNum, n)
			h.file.Close()
		}
	}
}

func (c *handleCache) release(h *handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.refs--
	if h.refs == 0 && h.removed {
		h.file.Close()
	}
}

// remove drops the handle of a blob that is about to be deleted.
func (c *handleCache) remove(number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.byNum[number]
	if h == nil {
		return
	}
	delete(c.byNum, number)
	h.removed = true
	if h.refs == 0 {
		h.file.Close()
	}
}

// CloseIdle implements vfs.HandleCache. Files that are in use are closed when they are released.
func (c *handleCache) CloseIdle() {
	if c.mu.TryLock() {
		defer c.mu.Unlock()
		c.removeAllLocked()
	}
}

func (c *handleCache) close() {
	vfs.UnregisterHandleCache(c)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeAllLocked()
}

func (c *handleCache) removeAllLocked() {
	for n, h := range c.byNum {
		delete(c.byNum, n)
		h.removed = true
		if h.refs == 0 {
			h.file.Close()
		}
	}
}
