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

// sentKeysFileName is the name of the file that records which keys the rescue has created in the
// target store. The hash of each key is written before the object is sent, so that a restarted run
// can recognize its own objects.
const sentKeysFileName = "sent.keys"

type sentKeys struct {
	dir string

	mu     sync.Mutex
	file   *os.File // nil until the file is loaded
	hashes map[xxh3.Uint128]bool
}

// loadLocked reads the file and opens it for writing, unless it is already open. The caller must
// hold the mutex.
func (k *sentKeys) loadLocked() error {
	if k.file != nil {
		return nil
	}
	path := filepath.Join(k.dir, sentKeysFileName)
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	k.hashes = map[xxh3.Uint128]bool{}
	for r := bytes.NewReader(b); ; {
		var h [16]byte
		if n, _ := r.Read(h[:]); n < len(h) {
			break
		}
		k.hashes[hashFromBytes(h)] = true
	}
	k.file, err = os.OpenFile(path, os.O_CREATE|os.O_WRONLY, privateFileMode)
	if err == nil { // If the last hash is truncated, seek to its start so that it is overwritten.
		_, err = k.file.Seek(int64(len(b)/16*16), 0)
	}
	return err
}

func hashFromBytes(b [16]byte) (h xxh3.Uint128) {
	for i := range 8 {
		h.Hi, h.Lo = h.Hi<<8|uint64(b[i]), h.Lo<<8|uint64(b[8+i])
	}
	return h
}

func hashObjectKey(bucket, key string) xxh3.Uint128 { return xxh3.HashString128(bucket + "\x00" + key) }

// has reports whether this run or an earlier run sent the key.
func (k *sentKeys) has(bucket, key string) (bool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	err := k.loadLocked()
	return k.hashes[hashObjectKey(bucket, key)], err
}

func (k *sentKeys) add(bucket, key string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.loadLocked(); err != nil {
		return err
	}
	h := hashObjectKey(bucket, key)
	if k.hashes[h] {
		return nil
	}
	k.hashes[h] = true
	b := h.Bytes()
	_, err := k.file.Write(b[:])
	return err
}

func (k *sentKeys) close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.file == nil {
		return nil
	}
	return k.file.Close()
}
