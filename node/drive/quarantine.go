package drive

import (
	"os"
	"path/filepath"
)

// quarantineSuffix is appended to the name of a corrupt database or Raft log that is moved aside.
const quarantineSuffix = ".damaged"

// Quarantined returns the paths of any corrupt database or Raft log that was moved aside and still
// exists. These may hold the last copy of some metadata, so only the operator can decide to delete
// them.
func (d *Drive) Quarantined() (paths []string) {
	if d.Failed() != nil || d.checkHung() != nil {
		return nil
	}
	for _, name := range []string{badgerName, raftName} {
		path := filepath.Join(d.cfg.Path, name+quarantineSuffix)
		if _, err := os.Lstat(path); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}
