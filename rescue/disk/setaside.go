package disk

import (
	"cmp"
	"errors"
	"path/filepath"
	"strings"

	"holdfast/internal/vfs"
)

// ReadSetAside reads the intact parts of a database or Raft log that a server has set aside. It takes
// no lock, because servers never modify these directories.
//
// For a database, it calls visitReplica for each replica. For a log, it calls visitCommand for each
// command in the files, even if the command was truncated or never committed.
func ReadSetAside(fsys vfs.FS, dir string, visitReplica func(*Replica) error, visitCommand func(index uint64, command []byte) error) error {
	d, err := ReadIdentity(filepath.Dir(dir))
	if err != nil {
		return err
	}
	d.fs = fsys
	switch name := filepath.Base(dir); {
	case strings.HasPrefix(name, databaseDirName+setAsideSuffix):
		for _, r := range d.setAsideReplicas(name) {
			if err := visitReplica(r); err != nil {
				return err
			}
		}
	case strings.HasPrefix(name, raftDirName+setAsideSuffix):
		reader := d.newLogReader(raftDirName, name)
		walkErr := reader.walk(0, func(at logPosition, _ uint8, payload []byte) {
			for r := (decoder{b: payload}); err == nil && len(r.b) > r.offset && !r.truncated; {
				section := map[uint32]*raftLog{} // a later base must not discard these entries
				r.applySection(reader, at, section, map[uint32]uint64{})
				for _, l := range section {
					err = readEntries(l.entries, true, visitCommand)
				}
			}
		})
		return cmp.Or(err, walkErr)
	}
	return nil
}

func (d *Drive) setAsideReplicas(name string) []*Replica {
	db := d.openDatabase(name)
	// Valid checksums do not prove that it is complete: a compaction may have lost a table.
	db.recordDamage(db.path, errors.New("a server has set this database aside"))
	return pairReplicas(SetAside, db, nil)
}
