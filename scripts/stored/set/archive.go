package set

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/klauspost/compress/zstd"
)

// archiveSuffix is appended to the path of a set to form the name of its archive.
const archiveSuffix = ".tar.zst"

// fullSizeRecord is the name of the PAX record that holds a file's original size. Databases
// preallocate their files, so the archive omits the trailing zeros of each file.
const fullSizeRecord = "HOLDFAST.size"

// zstdWindowSize is the size of the compression window. It is large enough to deduplicate identical
// shards on different drives.
const zstdWindowSize = 64 << 20

// pack writes the named files and directories under dir to an archive, including subdirectories.
// The name of the archive is path followed by archiveSuffix.
func pack(path, dir string, names []string) (err error) {
	f, err := os.Create(path + archiveSuffix)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	z, err := zstd.NewWriter(f, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(zstdWindowSize), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	t := tar.NewWriter(z)
	for _, name := range names {
		err := filepath.WalkDir(filepath.Join(dir, name), func(p string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return addEntry(t, dir, p, d)
		})
		if err != nil {
			return err
		}
	}
	return errors.Join(t.Close(), z.Close())
}

func addEntry(t *tar.Writer, dir, path string, d fs.DirEntry) error {
	info, err := d.Info()
	if err != nil {
		return err
	}
	name, err := filepath.Rel(dir, path)
	if err != nil {
		return err
	}
	h := &tar.Header{Name: filepath.ToSlash(name), Mode: int64(info.Mode().Perm()), Typeflag: tar.TypeDir}
	if d.IsDir() {
		return t.WriteHeader(h)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	h.PAXRecords = map[string]string{fullSizeRecord: strconv.Itoa(len(text))}
	text = bytes.TrimRight(text, "\x00")
	h.Typeflag, h.Size = tar.TypeReg, int64(len(text))
	if err := t.WriteHeader(h); err != nil {
		return err
	}
	_, err = t.Write(text)
	return err
}

// unpack extracts the file path+archiveSuffix into dir.
func unpack(path, dir string) error {
	f, err := os.Open(path + archiveSuffix)
	if err != nil {
		return err
	}
	defer f.Close()
	z, err := zstd.NewReader(bufio.NewReader(f), zstd.WithDecoderMaxWindow(zstdWindowSize), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	for t := tar.NewReader(z); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if !filepath.IsLocal(h.Name) {
			return fmt.Errorf("%s: invalid file name %q in archive", path, h.Name)
		}
		if err := extract(t, h, filepath.Join(dir, h.Name)); err != nil {
			return err
		}
	}
}

func extract(r io.Reader, h *tar.Header, path string) error {
	if h.Typeflag == tar.TypeDir {
		return os.MkdirAll(path, fs.FileMode(h.Mode))
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	size, err := strconv.ParseInt(h.PAXRecords[fullSizeRecord], 10, 64)
	if err != nil {
		return fmt.Errorf("%s: invalid size record: %w", h.Name, err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, fs.FileMode(h.Mode))
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Truncate(size), f.Close())
}
