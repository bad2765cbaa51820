package rescue

import (
	"bufio"
	"errors"
	"io"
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
	space  scratchSpace
	hashes *diskMap[bool]
}

// loadLocked reads the file and opens it for writing, unless it is already open. The caller must
// hold the mutex.
func (k *sentKeys) loadLocked() error {
	if k.file != nil {
		return nil
	}
	file, err := os.OpenFile(filepath.Join(k.dir, sentKeysFileName), os.O_CREATE|os.O_RDWR, privateFileMode)
	if err != nil {
		return err
	}
	k.space.dir, k.hashes = k.dir, newDiskMap[bool](&k.space)
	var h [16]byte
	var end int64
	for r := bufio.NewReader(file); ; end += int64(len(h)) {
		if _, err = io.ReadFull(r, h[:]); err != nil {
			break
		}
		k.hashes.set(hashFromBytes(h), true)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		_, err = file.Seek(end, io.SeekStart) // a truncated last hash is overwritten
	}
	if err != nil {
		return errors.Join(err, file.Close())
	}
	k.file = file
	return nil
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
	if err := k.loadLocked(); err != nil {
		return false, err
	}
	sent := k.hashes.get(hashObjectKey(bucket, key))
	return sent, k.space.err()
}

func (k *sentKeys) add(bucket, key string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.loadLocked(); err != nil {
		return err
	}
	h := hashObjectKey(bucket, key)
	if !k.hashes.set(h, true) {
		return k.space.err()
	}
	b := h.Bytes()
	_, err := k.file.Write(b[:])
	return err
}

func (k *sentKeys) close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.file == nil {
		return k.space.close()
	}
	return errors.Join(k.space.close(), k.file.Close())
}
