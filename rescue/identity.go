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

// identityFileName is the name of the file that holds the listIdentity. It is stored next to the
// version list.
const identityFileName = "list.json"

// listIdentity identifies the source cluster and the target of a version list. A list must not be
// reused with a different cluster or target, because versions would be skipped incorrectly.
type listIdentity struct {
	Cluster string `json:"cluster"`
	Store   string `json:"store,omitempty"` // empty if the target is the directory that holds the list
}

func readIdentity(dir string) (ident listIdentity, err error) {
	path := filepath.Join(dir, identityFileName)
	b, err := os.ReadFile(path)
	if err != nil {
		return ident, err
	}
	if err := json.Unmarshal(b, &ident); err != nil {
		return ident, fmt.Errorf("%s: %w", path, err)
	}
	return ident, nil
}

// verifyOrCreate returns an error if dir holds a list with a different identity. If dir has no
// identity file yet, it creates one.
func (i listIdentity) verifyOrCreate(dir string) error {
	stored, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		text, err := json.Marshal(i)
		if err != nil {
			return err
		}
		return vfs.ReplaceFile(vfs.OS{}, dir, identityFileName, append(text, '\n'))
	}
	switch {
	case err != nil:
		return err
	case stored.Cluster != i.Cluster:
		return fmt.Errorf("%s contains a version list for cluster %s, not cluster %s; choose a different directory", dir, stored.Cluster, i.Cluster)
	case stored.Store != i.Store:
		return fmt.Errorf("%s contains a version list for destination %q, not %q; choose a different directory with --list", dir, stored.Store, i.Store)
	}
	return nil
}
