package diagnosticcmd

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

	"holdfast/cli/display"
	"holdfast/cluster/diagnostics"
	"holdfast/internal/keyfile"
)

const (
	// maxBundleBytes limits the size of a bundle. Once it is reached, no more nodes are added.
	maxBundleBytes = 256 << 20
	// maxBundleNameLen is the length to which a node name is truncated in a directory name.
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

// createBundleArchive creates a bundle file that only its owner can access. It fails if the file
// already exists. If path is empty or is a directory, it generates a timestamped file name.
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

// Write writes the output of the ZIP writer to the file and updates the archive's size.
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

// addNode adds a node's files to the archive and returns the node's manifest entry. It ignores
// files with unknown names, so that a server cannot write to arbitrary paths in the archive.
func (a *bundleArchive) addNode(number int, member diagnostics.Member, files diagnostics.NodeFiles) (bundleNode, error) {
	node := bundleNode{Member: member, Problems: files.Problems, Error: files.Error}
	if node.Error == "" && a.size >= maxBundleBytes {
		node.Error = "the bundle has reached its limit of " + display.Bytes(maxBundleBytes)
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

// bundleDirectory returns a directory name that is safe on every operating system. The numeric
// prefix makes the name unique and avoids names that are reserved on Windows.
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
