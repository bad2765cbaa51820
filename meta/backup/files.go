package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/internal/vfs"
)

const (
	// DirName is the name of the directory that holds a drive's backups.
	DirName    = "backup"
	fileSuffix = ".snapshot"
)

// File describes a backup on a drive.
type File struct {
	Header
	Path string
	Size int64 // in bytes
}

// Path returns the path of the backup with the given header on the drive at driveDir.
func Path(driveDir string, h Header) string {
	return filepath.Join(driveDir, DirName, fmt.Sprintf("%d-%d%s", h.Group, h.Time.UnixMilli(), fileSuffix))
}

// List returns the backups on the drive at driveDir, newest first. It reads only their headers. If
// some headers cannot be read, it returns the other backups together with an error.
func List(fsys vfs.FS, driveDir string) (files []File, err error) {
	dir := filepath.Join(driveDir, DirName)
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), fileSuffix) {
			continue
		}
		r, openErr := Open(fsys, filepath.Join(dir, entry.Name()))
		if openErr == nil {
			files = append(files, r.File)
			r.Close()
		} else if !errors.Is(openErr, fs.ErrNotExist) {
			err = errors.Join(err, openErr)
		}
	}
	slices.SortStableFunc(files, func(a, b File) int { return b.Time.Compare(a.Time) })
	return files, err
}

// Reader reads the chunks of a backup.
type Reader struct {
	File
	io.Closer
	decoder decoder
}

// Open opens a backup and reads its header.
func Open(fsys vfs.FS, path string) (*Reader, error) {
	f, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	r := &Reader{File: File{Path: path}, Closer: f, decoder: decoder{source: f}}
	if r.Size, err = f.Size(); err == nil {
		r.Header, err = r.decoder.readHeader()
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("backup: read %s: %w", path, err)
	}
	return r, nil
}

// Next returns the next chunk after verifying its checksum. The chunk is valid until the next call.
// Next returns io.EOF only at the end of a complete backup.
func (r *Reader) Next() ([]byte, error) {
	chunk, err := r.decoder.nextChunk()
	if err != nil && err != io.EOF {
		return nil, fmt.Errorf("backup: read %s: %w", r.Path, err)
	}
	return chunk, err
}
