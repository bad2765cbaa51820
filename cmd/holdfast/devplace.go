package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// confirmNewDir asks for confirmation before a --dir that looks mistyped is created as a new, empty
// server. Without a terminal it only prints a warning, so that scripts continue.
func (f *devFlags) checkDir(ctx context.Context, people asker) error {
	dir, err := filepath.Abs(f.dir)
	if err != nil || there(dir) {
		return err
	}
	parent, doubt := filepath.Dir(dir), ""
	if near := similarServer(dir); near != "" {
		doubt = "but there is a test server in " + near
	} else if !there(parent) {
		doubt = "and neither does " + parent
	}
	if doubt == "" {
		return nil
	}
	fmt.Fprintf(people.out, "holdfast: warning: %s does not exist, %s\n", dir, doubt)
	if !people.there() {
		return nil
	}
	if yes, err := people.yes(ctx, "Create it and start a new, empty server?"); err != nil {
		return err
	} else if !yes {
		return errors.New("canceled; use --dir to specify the directory")
	}
	return nil
}

// findSimilarDevDir returns a sibling of dir that holds a test server and whose name differs only
// by a typo, or "" if there is none. Digits are ignored, so try1 and try2 do not count as a typo.
func similarServer(dir string) string {
	// the pattern is always valid
	made, _ := filepath.Glob(filepath.Join(globQuoted(filepath.Dir(dir)), "*", "drive1", "drive.json"))
	for _, drive := range made {
		near := filepath.Dir(filepath.Dir(drive))
		if a, b := withoutDigits(filepath.Base(dir)), withoutDigits(filepath.Base(near)); a != b && slips(a, b) <= mostSlips {
			return near
		}
	}
	return ""
}

// maxTypoDistance is the largest edit distance at which a name is considered a typo.
const mostSlips = 2

func globQuoted(path string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(path)
}

func withoutDigits(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, name)
}

// levenshtein returns the number of single-byte insertions, deletions and substitutions needed to
// turn a into b.
func slips(a, b string) int {
	row := make([]int, len(b)+1)
	for i := range row {
		row[i] = i
	}
	for i := range len(a) {
		left := row[0]
		row[0]++
		for j := range len(b) {
			change := left
			if a[i] != b[j] {
				change++
			}
			left, row[j+1] = row[j+1], min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
