package rescue

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"holdfast/internal/vfs"
)

// identityName is the file beside the list with what it is a list of.
const identityName = "list.json"

// identity is what a list is of: nothing came that went from another cluster, or to another place.
type identity struct {
	Cluster string `json:"cluster"`
	Store   string `json:"store,omitempty"` // "": the list is in the directory that it is of
}

func readIdentity(dir string) (of identity, err error) {
	path := filepath.Join(dir, identityName)
	b, err := os.ReadFile(path)
	if err != nil {
		return of, err
	}
	if err := json.Unmarshal(b, &of); err != nil {
		return of, fmt.Errorf("%s: %w", path, err)
	}
	return of, nil
}

// check refuses the directory of another list, and marks a new one.
func (i identity) check(dir string) error {
	was, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		text, err := json.Marshal(i)
		if err != nil {
			return err
		}
		return vfs.ReplaceFile(vfs.OS{}, dir, identityName, append(text, '\n'))
	}
	switch {
	case err != nil:
		return err
	case was.Cluster != i.Cluster:
		return fmt.Errorf("%s is of a rescue of cluster %s, and this one is %s: choose another directory", dir, was.Cluster, i.Cluster)
	case was.Store != i.Store:
		return fmt.Errorf("%s lists what was sent to %q, and not to %q: choose another directory by --list", dir, was.Store, i.Store)
	}
	return nil
}
