package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"holdfast/internal/id"
	"holdfast/node/drive/log"
)

// quarantineSuffix is appended to the name of a damaged database or Raft log that is set aside. If
// that name exists, a number follows: badger.damaged, badger.damaged.2, and so on.
const quarantineSuffix = ".damaged"

// ErrIndispensable means that a damaged database or Raft log was left in place, because there is no
// proof that its metadata exists elsewhere.
var ErrIndispensable = errors.New("it may hold the last copy of some metadata")

// Damage describes a database or Raft log that a drive needs to set aside.
type Damage struct {
	Drive id.Drive
	Path  string // of the drive
	// ReplayLog reads the Raft log that remains when the database is set aside. It is nil if the
	// Raft log itself is damaged.
	ReplayLog func(replay func(pos log.Pos, kind uint8, payload []byte) error) error
}

// setAside calls renameAside for a damaged database or Raft log, if Config.CheckDispensable approves.
func (d *Drive) setAside(ctx context.Context, name string, cause error) error {
	dir, damage := d.path(name), Damage{Drive: d.ID(), Path: d.cfg.Path}
	if name == badgerName {
		damage.ReplayLog = d.replayRaftLog
	}
	if err := d.cfg.CheckDispensable(ctx, damage); err != nil {
		return fmt.Errorf("%s is damaged but was kept, because %w (%w): %w", dir, ErrIndispensable, err, cause)
	}
	aside, err := d.renameAside(name)
	if aside != "" {
		d.log.Error("damaged metadata was set aside; rebuilding it", "to", aside, "error", cause)
	}
	return err
}

// renameAside renames the database or the Raft log, so that an empty one can take its place. It never
// overwrites a directory that was set aside earlier, and returns the new path once it exists.
func (d *Drive) renameAside(name string) (string, error) {
	aside, err := d.unusedAsidePath(name)
	if err == nil {
		err = d.cfg.FS.Rename(d.path(name), aside)
	}
	if err != nil {
		return "", fmt.Errorf("drive: quarantine %s: %w", d.path(name), err)
	}
	d.repaired.Store(true)
	if err := d.cfg.FS.SyncDir(d.cfg.Path); err != nil {
		return aside, fmt.Errorf("drive: sync %s: %w", d.cfg.Path, err)
	}
	if name == raftName {
		return aside, log.CreateSuccessor(d.raftConfig(), aside)
	}
	return aside, nil
}

// unusedAsidePath returns the path for setting aside the directory with the given name.
func (d *Drive) unusedAsidePath(name string) (string, error) {
	aside := d.path(name) + quarantineSuffix
	for n := 2; ; n++ {
		if _, err := d.cfg.FS.Stat(aside); errors.Is(err, fs.ErrNotExist) {
			return aside, nil
		} else if err != nil {
			return "", err
		}
		aside = d.path(name) + quarantineSuffix + "." + strconv.Itoa(n)
	}
}

// replayRaftLog replays the Raft log and closes it again. The log must not be open.
func (d *Drive) replayRaftLog(replay func(log.Pos, uint8, []byte) error) error {
	l, err := log.Open(d.raftConfig(), log.Pos{}, replay)
	if err != nil {
		return err
	}
	return l.Close()
}

// ResetRaftLog sets aside a Raft log that failed to open, after it has confirmed the damage. The
// next call to OpenRaftLog creates an empty log, and the replicas must then use new Raft IDs.
func (d *Drive) ResetRaftLog() error {
	d.raftMu.Lock()
	defer d.raftMu.Unlock()
	if d.raft != nil {
		return errors.New("drive: cannot reset the raft log while it is open")
	}
	ctx := context.Background() // both steps limit their own waits
	err := d.readConfirmed(ctx, func() error {
		return d.replayRaftLog(func(log.Pos, uint8, []byte) error { return nil })
	})
	if !IsDamage(err) {
		return cmp.Or(err, errors.New("drive: the raft log is readable again"))
	}
	return d.setAside(ctx, raftName, fmt.Errorf("%w: %w", ErrRaftLog, err))
}

// WasRepaired reports whether this instance of the drive has set aside damaged metadata.
func (d *Drive) WasRepaired() bool { return d.repaired.Load() }

// KeptDamage returns an error if Open found the database damaged, but had to keep using it.
func (d *Drive) KeptDamage() error { return d.keptDamage }

// Quarantined returns the paths of the databases and logs that were set aside. Deleting them
// is left to the operator.
func (d *Drive) Quarantined() (paths []string) {
	if d.Failed() != nil || d.checkHung() != nil {
		return nil
	}
	entries, _ := os.ReadDir(d.cfg.Path) // watchPresence reports an unreadable directory
	for _, e := range entries {
		if name, _, ok := strings.Cut(e.Name(), quarantineSuffix); ok && (name == badgerName || name == raftName || name == shardsName) {
			paths = append(paths, d.path(e.Name()))
		}
	}
	return paths
}
