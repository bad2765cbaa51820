package rescue

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/zeebo/xxh3"
)

// sentKeysFileName is the name of the file that holds the hashes of the keys that the rescue
// created in the target store. A hash is written before its object is sent, so that a restarted run
// can recognize its own objects.
const claimsName = "sent.keys"

type claims struct {
	dir string

	mu   sync.Mutex
	file *os.File // nil until the file is loaded
	all  map[xxh3.Uint128]bool
}

// loadLocked reads the file and opens it for writing, unless it is already open. The caller must
// hold c.mu.
func (c *claims) read() error {
	if c.file != nil {
		return nil
	}
	path := filepath.Join(c.dir, claimsName)
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	c.all = map[xxh3.Uint128]bool{}
	for r := bytes.NewReader(b); ; {
		var h [16]byte
		if n, _ := r.Read(h[:]); n < len(h) {
			break
		}
		c.all[fromBytes(h)] = true
	}
	c.file, err = os.OpenFile(path, os.O_CREATE|os.O_WRONLY, private)
	if err == nil { // overwrite a truncated final hash
		_, err = c.file.Seek(int64(len(b)/16*16), 0)
	}
	return err
}

func fromBytes(b [16]byte) (h xxh3.Uint128) {
	for i := range 8 {
		h.Hi, h.Lo = h.Hi<<8|uint64(b[i]), h.Lo<<8|uint64(b[8+i])
	}
	return h
}

func claimOf(bucket, key string) xxh3.Uint128 { return xxh3.HashString128(bucket + "\x00" + key) }

// has reports whether this run or an earlier run sent the key.
func (c *claims) has(bucket, key string) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.read()
	return c.all[claimOf(bucket, key)], err
}

func (c *claims) add(bucket, key string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.read(); err != nil {
		return err
	}
	h := claimOf(bucket, key)
	if c.all[h] {
		return nil
	}
	c.all[h] = true
	b := h.Bytes()
	_, err := c.file.Write(b[:])
	return err
}

func (c *claims) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file == nil {
		return nil
	}
	return c.file.Close()
}
