package main

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"holdfast/cluster/diagnostics"
	"holdfast/internal/keyfile"
)

const (
	// maxBundleBytes is the size from which no more nodes are added to a bundle.
	maxBundleBytes = 256 << 20
	// maxBundleNameLen limits the part of a directory's name that comes from the node's name.
	maxBundleNameLen = 40
)

// bundleArchive is a support bundle that is being written.
type bundleArchive struct {
	path      string
	file      *os.File
	zip       *zip.Writer
	created   time.Time
	size      int64
	committed bool
}

// createBundleArchive creates a private file, and fails if it exists. If path is empty or is a
// directory, the file is named after the time.
func createBundleArchive(path string, now time.Time) (*bundleArchive, error) {
	if filepath.Base(path) == "-" {
		return nil, errors.New("--file must name a file; a bundle cannot be written to standard output")
	}
	if info, err := os.Stat(path); path == "" || err == nil && info.IsDir() {
		path = filepath.Join(path, "holdfast-bundle-"+now.Format("20060102-150405")+".zip")
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, keyfile.Private)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%s already exists; remove it or choose another --file", path)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot create the bundle: %w", err)
	}
	a := &bundleArchive{path: path, file: file, created: now}
	a.zip = zip.NewWriter(a)
	return a, nil
}

// Write receives the output of the ZIP writer.
func (a *bundleArchive) Write(p []byte) (int, error) {
	a.size += int64(len(p))
	return a.file.Write(p)
}

func (a *bundleArchive) add(name string, content []byte) error {
	header := &zip.FileHeader{Name: "holdfast-bundle/" + name, Method: zip.Deflate, Modified: a.created}
	header.SetMode(keyfile.Private)
	w, err := a.zip.CreateHeader(header)
	if err == nil {
		_, err = w.Write(content)
	}
	return err
}

func (a *bundleArchive) addJSON(name string, value any) error {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	return a.add(name, append(text, '\n'))
}

// addNode adds the files of a node and returns its entry for the manifest. It ignores files with
// unknown names, so a server cannot choose a path.
func (a *bundleArchive) addNode(number int, member diagnostics.Member, files diagnostics.NodeFiles) (bundleNode, error) {
	node := bundleNode{Member: member, Problems: files.Problems, Error: files.Error}
	if node.Error == "" && a.size >= maxBundleBytes {
		node.Error = "the bundle has reached its limit of " + formatBytes(maxBundleBytes)
	}
	if node.Error != "" {
		return node, nil
	}
	node.Directory = bundleDirectory(number, member.Name)
	for _, name := range diagnostics.FileNames() {
		if content, ok := files.Files[name]; ok {
			if err := a.add(node.Directory+"/"+name, content); err != nil {
				return node, err
			}
		}
	}
	return node, nil
}

// bundleDirectory returns a directory name that is safe on every operating system. The number keeps
// names distinct, and keeps them from being reserved on Windows.
func bundleDirectory(number int, nodeName string) string {
	safe := strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' {
			return r
		}
		return '_'
	}, nodeName)
	return fmt.Sprintf("%02d-%.*s", number, maxBundleNameLen, safe)
}

func (a *bundleArchive) commit() error {
	err := errors.Join(a.zip.Close(), a.file.Close())
	a.committed = err == nil
	return err
}

// discard removes the file unless it has been committed.
func (a *bundleArchive) discard() {
	if !a.committed {
		_ = a.file.Close()
		_ = os.Remove(a.path)
	}
}
