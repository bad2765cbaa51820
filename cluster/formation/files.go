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

// Names and format version of the files that this package keeps in each data directory.
const (
	nodeFileName  = "node.json"
	stateFileName = "forming.json"
	formatVersion = 1
	// maxFileSize is the maximum size of each file in bytes. It is large enough for a plan with
	// 1,000 nodes.
	maxFileSize = 16 << 20
)

// errUnreadable is wrapped by the errors returned when a file cannot be read. It distinguishes
// these errors from errors about invalid content.
var errUnreadable = errors.New("formation: read")

type nodeFile struct {
	Format int    `json:"format"`
	Node   string `json:"node"`
}

// LoadOrCreateNodeID returns this node's ID. It reads the ID from each data directory that has one,
// and chooses the ID found in a majority of those directories. If there is no majority, it
// generates a new ID.
//
// It then writes the ID to all directories, so a directory that was moved here from another node
// becomes part of this node.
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
		return id.Node{}, fmt.Errorf("formation: %s in %s has an invalid node ID: %w", nodeFileName, dir, err)
	}
	return n, nil
}

// FileStore is a Store that keeps a copy of the state in every data directory. The state can be
// recovered as long as one directory survives.
type FileStore struct {
	FS   vfs.FS
	Dirs []string
}

var _ Store = FileStore{}

// Load returns the newest copy of the state, and overwrites any older copies left by an interrupted
// Save. An unreadable directory is assumed to be on a failed drive and is skipped. Load returns an
// error if all directories are unreadable.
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
