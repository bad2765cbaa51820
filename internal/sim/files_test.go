//go:build integration

package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"holdfast/node/drive"
)

// copyTree copies a directory. It preserves holes, because log files are mostly sparse.
func copyTree(from, to string) error {
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(to, path[len(from):])
		if e.IsDir() {
			return os.MkdirAll(target, 0o700)
		}
		if e.Name() == drive.OriginName { // a snapshot of a disk cannot be recognized as a copy
			return nil
		}
		return copyFile(path, target)
	})
}

func copyFile(from, to string) (err error) {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	zeros, block := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); ; {
		n, err := io.ReadFull(src, block)
		if n > 0 && !bytes.Equal(block[:n], zeros[:n]) {
			if _, err := dst.WriteAt(block[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return dst.Truncate(at)
		}
		if err != nil {
			return err
		}
	}
}

// tableFiles returns the paths of a drive's current Badger tables.
func tableFiles(drive string) []string {
	all, err := filepath.Glob(filepath.Join(drive, "badger", "*.sst"))
	if err != nil {
		panic(err) // only possible with a malformed pattern
	}
	return all
}

// randomTableByte picks a random byte in one of a drive's Badger tables.
func randomTableByte(r *rand.Rand, drive string) (path string, off int64, err error) {
	all := tableFiles(drive)
	if len(all) == 0 {
		return "", 0, fmt.Errorf("no table in %s", drive)
	}
	path = all[r.IntN(len(all))]
	info, err := os.Stat(path)
	if err != nil {
		return "", 0, err
	}
	return path, r.Int64N(info.Size()), nil
}

// randomRaftLogByte picks a random byte in a record header of the Raft log, because other bytes may
// be unused padding. It uses the oldest segment, because later ones may still be empty.
func randomRaftLogByte(r *rand.Rand, drive string) (path string, off int64, err error) {
	segments, err := filepath.Glob(filepath.Join(drive, "raft", "*.log"))
	if err != nil || len(segments) == 0 {
		return "", 0, fmt.Errorf("no raft log in %s: %w", drive, err)
	}
	path = slices.Min(segments)
	b, err := os.ReadFile(path)
	if err != nil {
		return "", 0, err
	}
	const headerLen = 40
	b = b[:len(bytes.TrimRight(b, "\x00"))/2] // the first half is certain to be synced
	if len(b) == 0 {
		return "", 0, fmt.Errorf("%s is empty", path)
	}
	last := bytes.LastIndex(b[:r.IntN(len(b))+1], []byte("HFL1"))
	return path, int64(max(last, 0) + r.IntN(headerLen)), nil
}

func flipBit(path string, off int64, bit int) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], off); err != nil {
		return err
	}
	b[0] ^= 1 << bit
	_, err = f.WriteAt(b[:], off)
	return err
}

// bytesAround returns up to 256 bytes of a file around an offset, or "" if the file does not exist.
func bytesAround(path string, off int64) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	b := make([]byte, 256)
	n, _ := f.ReadAt(b, max(0, off-int64(len(b)/2))) // a short read is fine
	return string(b[:n])
}

// corruptTable flips a bit in each data block of a table, leaving its index intact.
func corruptTable(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	for at := int64(64); at < info.Size()*3/4; at += 1000 {
		err = errors.Join(err, flipBit(path, at, 2))
	}
	return err
}
