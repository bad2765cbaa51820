package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// writeArchive writes dir to a reproducible .tar.gz file. The output depends only on the file
// names, their contents and modTime.
func writeArchive(path, dir string, modTime time.Time) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	packed := gzip.NewWriter(f)
	t := tar.NewWriter(packed)
	top := filepath.Base(dir)
	// WalkDir visits files in lexical order.
	err = filepath.WalkDir(dir, func(file string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		name, err := filepath.Rel(dir, file)
		if err != nil {
			return err
		}
		return addFile(t, file, filepath.ToSlash(filepath.Join(top, name)), modTime)
	})
	return errors.Join(err, t.Close(), packed.Close(), f.Close())
}

func addFile(tw *tar.Writer, srcPath, entryName string, modTime time.Time) error {
	content, err := os.ReadFile(srcPath)
	if err != nil {
		return err
	}
	mode := int64(0o644)
	if filepath.Base(srcPath) == "holdfast" {
		mode = 0o755
	}
	if err := tw.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: entryName, Size: int64(len(content)), Mode: mode, ModTime: modTime, Format: tar.FormatUSTAR}); err != nil {
		return err
	}
	_, err = tw.Write(content)
	return err
}

// compressAll replaces each file in dir with FILE.gz, the form in which man pages are installed.
func compressAll(dir string) error {
	files, err := os.ReadDir(dir)
	for _, e := range files {
		err = errors.Join(err, compress(filepath.Join(dir, e.Name())))
	}
	return err
}

func compress(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	f, err := os.Create(path + ".gz")
	if err != nil {
		return err
	}
	packed, err := gzip.NewWriterLevel(f, gzip.BestCompression) // required by Debian policy
	if err == nil {
		_, err = packed.Write(content)
		err = errors.Join(err, packed.Close())
	}
	return errors.Join(err, f.Close(), os.Remove(path))
}

// copyFile copies a file into a directory.
func copyFile(path, dir string) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := os.Create(filepath.Join(dir, filepath.Base(path)))
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}
