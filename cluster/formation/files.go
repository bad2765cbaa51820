package formation

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/proto/formpb"
)

// File names in a data directory, and their format version.
const (
	nodeFileName  = "node.json"
	stateFileName = "forming.json"
	formatVersion = 1
	// maxFileSize is the maximum size of either file, which is enough for a plan with 1,000 nodes.
	maxFileSize = 16 << 20
)

// errUnreadable is wrapped by errors from reading a file, to distinguish them from errors about
// invalid content.
var errUnreadable = errors.New("formation: read")

type nodeFile struct {
	Format int    `json:"format"`
	Node   string `json:"node"`
}

// LoadOrCreateNodeID returns this node's ID. Among the data directories that contain an ID, it
// chooses the ID that a majority agree on, and generates a new one if there is no majority. It
// writes the result to all directories, so a directory moved here from another node is adopted.
func LoadOrCreateNodeID(fsys vfs.FS, dirs []string, rand io.Reader) (id.Node, error) {
	named := make([]id.Node, len(dirs))
	votes := map[id.Node]int{}
	var unread []error
	for i, dir := range dirs {
		n, err := readNodeID(fsys, dir)
		if err != nil && !errors.Is(err, errUnreadable) {
			return id.Node{}, err
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			unread = append(unread, err)
		}
		if named[i] = n; n != (id.Node{}) {
			votes[n]++
		}
	}
	var best id.Node
	voters := 0
	for _, n := range votes {
		voters += n
	}
	for n, count := range votes {
		if 2*count > voters { // require a strict majority; after a tie, another node may be using either ID
			best = n
		}
	}
	if best == (id.Node{}) {
		if err := errors.Join(unread...); err != nil { // an unreadable directory might contain the ID
			return id.Node{}, err
		}
		var err error
		if best, err = id.Random[id.Node](rand); err != nil {
			return id.Node{}, err
		}
	}
	text, err := json.MarshalIndent(nodeFile{formatVersion, best.String()}, "", "\t")
	if err != nil {
		return id.Node{}, err
	}
	for i, dir := range dirs {
		if named[i] == best {
			continue
		}
		if err := vfs.ReplaceFile(fsys, dir, nodeFileName, append(text, '\n')); err != nil && votes[best] == 0 {
			return id.Node{}, fmt.Errorf("formation: write %s in %s: %w", nodeFileName, dir, err)
		}
	}
	return best, nil
}

func readNodeID(fsys vfs.FS, dir string) (id.Node, error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, nodeFileName), maxFileSize)
	if err != nil {
		return id.Node{}, fmt.Errorf("%w %s in %s: %w", errUnreadable, nodeFileName, dir, err)
	}
	var f nodeFile
	if err := json.Unmarshal(b, &f); err != nil {
		return id.Node{}, fmt.Errorf("formation: parse %s in %s: %w", nodeFileName, dir, err)
	}
	if f.Format < 1 || f.Format > formatVersion {
		return id.Node{}, fmt.Errorf("formation: %s in %s has unsupported format %d (newest supported: %d)", nodeFileName, dir, f.Format, formatVersion)
	}
	n, err := id.Parse[id.Node](f.Node)
	if err == nil && n == (id.Node{}) {
		err = id.ErrInvalid
	}
	if err != nil {
		return id.Node{}, fmt.Errorf("formation: invalid node ID in %s in %s: %w", nodeFileName, dir, err)
	}
	return n, nil
}

// FileStore is a Store that keeps a copy of the state in every data directory, so that any
// surviving directory is enough.
type FileStore struct {
	FS   vfs.FS
	Dirs []string
}

var _ Store = FileStore{}

// Load returns the newest copy of the state, and overwrites any older copies left by an interrupted
// Save. It treats an unreadable directory as a failed drive and skips it. It returns an error if
// all directories are unreadable.
func (f FileStore) Load() (*formpb.Saved, error) {
	copies := make([]*formpb.Saved, len(f.Dirs))
	var newest *formpb.Saved
	var unread []error
	for i, dir := range f.Dirs {
		var err error
		if copies[i], err = f.read(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			if !errors.Is(err, errUnreadable) {
				return nil, err
			}
			unread = append(unread, err)
		}
		if copies[i].GetSequence() > newest.GetSequence() {
			newest = copies[i]
		}
	}
	if len(unread) == len(f.Dirs) {
		return nil, errors.Join(unread...)
	}
	for i, c := range copies {
		if c.GetSequence() < newest.GetSequence() {
			_ = f.save(newest, f.Dirs[i:i+1]) // best effort; one copy is enough
		}
	}
	return newest, nil
}

func (f FileStore) read(dir string) (*formpb.Saved, error) {
	b, err := vfs.ReadFile(f.FS, filepath.Join(dir, stateFileName), maxFileSize)
	if err != nil {
		return nil, fmt.Errorf("%w %s in %s: %w", errUnreadable, stateFileName, dir, err)
	}
	s := &formpb.Saved{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(b, s); err != nil {
		return nil, fmt.Errorf("formation: parse %s in %s: %w", stateFileName, dir, err)
	}
	if s.Format < 1 || s.Format > formatVersion {
		return nil, fmt.Errorf("formation: %s in %s has unsupported format %d (newest supported: %d)", stateFileName, dir, s.Format, formatVersion)
	}
	return s, nil
}

// Save writes the state to every directory.
func (f FileStore) Save(s *formpb.Saved) error { return f.save(s, f.Dirs) }

func (f FileStore) save(s *formpb.Saved, dirs []string) error {
	s = proto.CloneOf(s)
	s.Format = formatVersion
	b, err := protojson.MarshalOptions{Multiline: true}.Marshal(s)
	if err != nil {
		return fmt.Errorf("formation: encode %s: %w", stateFileName, err)
	}
	for _, dir := range dirs {
		if err := vfs.ReplaceFile(f.FS, dir, stateFileName, append(b, '\n')); err != nil {
			return fmt.Errorf("formation: write %s in %s: %w", stateFileName, dir, err)
		}
	}
	return nil
}
