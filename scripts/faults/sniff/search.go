package sniff

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// windowLen is the number of bytes of a file that are searched at a time.
const windowLen = 4 << 20

// ImageSuffix is the file name suffix of mounted file system images. Search skips these images,
// because they are mostly empty. It reads their contents through their mount points instead.
const ImageSuffix = ".image"

// Search looks for the given byte patterns in every file under dir. The patterns are keyed by name.
// It returns the files that contain each pattern, and the number of bytes read.
func Search(dir string, patterns map[string][]byte) (hits map[string][]string, size int64, err error) {
	hits = map[string][]string{}
	longest := 0
	for _, p := range patterns {
		longest = max(longest, len(p))
	}
	window := make([]byte, windowLen)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || strings.HasSuffix(path, ImageSuffix) {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		found := map[string]bool{}
		for kept := 0; ; {
			n, err := io.ReadFull(f, window[kept:])
			size += int64(n)
			for name, p := range patterns {
				if !found[name] && bytes.Contains(window[:kept+n], p) {
					found[name] = true
					hits[name] = append(hits[name], path)
				}
			}
			if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
				return nil
			}
			if err != nil {
				return err
			}
			// Overlap the windows, because a pattern may span two of them.
			kept = copy(window, window[len(window)-longest:])
		}
	})
	return hits, size, err
}
