package drive

import (
	"os"
	"path/filepath"
)

// quarantineSuffix is appended to the name of a corrupt database or Raft log that is moved aside.
const quarantineSuffix = ".damaged"

// Quarantined returns the paths of the corrupt databases and Raft logs that were moved aside and
// have not been deleted. They may hold the last copy of some metadata, so deleting them is left to
// the operator.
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
