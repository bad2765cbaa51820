package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/zeebo/xxh3"

	"holdfast/internal/vfs"
)

// firstName is the name of the file that holds the number of the first segment of a log without gaps.
// It distinguishes segments that are left over from an earlier copy from a log that has lost a segment.
const firstName = "first"

func (c *Config) encodeFirst(id uint64) string {
	return fmt.Sprintf("%020d %016x\n", id, xxh3.HashString(fmt.Sprint(c.Identity, " ", id)))
}

// readFirst returns the number below which all segments are obsolete, or 0 if it is unknown.
func (c *Config) readFirst() (id uint64) {
	b, _ := vfs.ReadFile(c.FS, filepath.Join(c.Dir, firstName), int64(len(c.encodeFirst(0)))) // checked below
	if _, err := fmt.Sscanf(string(b), "%d", &id); err != nil || string(b) != c.encodeFirst(id) {
		return 0
	}
	return id
}

// writeFirst records the number of the first segment. Raising the number needs no sync, because an
// outdated or invalid file only makes fewer segments obsolete.
func (c *Config) writeFirst(id uint64, sync bool) error {
	f, err := c.FS.OpenFile(filepath.Join(c.Dir, firstName), os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		if _, err = f.WriteAt([]byte(c.encodeFirst(id)), 0); err == nil && sync {
			err = f.Sync()
		}
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("log: record the first segment of %s: %w", c.Dir, err)
	}
	return nil
}

// recordFirst raises the recorded number to the first existing segment.
func (l *Log) recordFirst() {
	if s, _ := l.SegmentFrom(0); !l.cfg.AllowGaps && s.ID > max(1, l.cfg.readFirst()) {
		if err := l.cfg.writeFirst(s.ID, false); err != nil {
			l.cfg.Logger.Warn("cannot mark removed log segments as obsolete; will retry", "error", err)
		}
	}
}

// listCurrentSegments is like listSegments, but also deletes obsolete segments.
func (r *recovery) listCurrentSegments() error {
	if err := r.listSegments(); err != nil || r.cfg.AllowGaps {
		return err
	}
	first := r.cfg.readFirst()
	switch n, found := slices.BinarySearch(r.ids, first); {
	case found:
		return r.deleteSegments(0, n)
	case len(r.ids) == 0 && first > 0:
		r.w.prevEnd = Pos{Segment: first - 1}
	case n > 0 && n == len(r.ids): // the number is from another log, and must not apply once this log reaches it
		return r.cfg.writeFirst(r.ids[0], true)
	}
	return nil
}

// deleteSegments durably deletes the segments r.ids[from:to].
func (r *recovery) deleteSegments(from, to int) error {
	if from == to {
		return nil
	}
	r.cfg.Logger.Info("removing copied segments that are not part of the log", "dir", r.cfg.Dir, "from", r.ids[from], "to", r.ids[to-1])
	for _, id := range r.ids[from:to] {
		if err := r.files.deleteUnused(id); err != nil {
			return err
		}
	}
	r.ids = slices.Delete(r.ids, from, to)
	return r.cfg.FS.SyncDir(r.cfg.Dir)
}

// LastSegment returns the highest segment number in dir, or 0 if there are no segments.
func LastSegment(fsys vfs.FS, dir string) (last uint64, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if id, ok := parseSegmentName(e.Name()); ok {
			last = max(last, id)
		}
	}
	return last, err
}

// CreateSuccessor creates an empty log that replaces the log in oldDir. Its numbers start after a gap,
// so that the old segments are obsolete if a later copy mixes the two logs.
func CreateSuccessor(cfg Config, oldDir string) error {
	last, err := LastSegment(cfg.FS, oldDir)
	if err == nil {
		err = vfs.MkdirAllSync(cfg.FS, cfg.Dir)
	}
	if err != nil {
		return fmt.Errorf("log: create %s: %w", cfg.Dir, err)
	}
	return cfg.writeFirst(last+2, false)
}

// FindDetachedSegments searches the segments from the given number onward for the first one that has
// no end record, and returns the paths of the segments after it, and the number of the first of them.
func FindDetachedSegments(cfg Config, from uint64) (paths []string, first uint64, err error) {
	cfg.AllowGaps = true
	l, err := openLog(cfg, func(l *Log) error {
		r := &recovery{Log: l}
		err := r.listSegments()
		for i := 1; i < len(r.ids) && err == nil; i++ {
			if len(paths) > 0 || r.ids[i-1] >= from && r.lacksEndRecord(r.ids[i-1]) {
				paths, first = append(paths, r.files.path(r.ids[i])), cmp.Or(first, r.ids[i])
			}
		}
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	return paths, first, l.Close()
}

// writableSegments is the number of segments in a directory listing that can still receive records:
// the active segment and the prepared one.
const writableSegments = 2

// RepairCopy reduces a log without gaps, which was copied while it was in use, to a range of
// consecutive records. It can discard acknowledged records. If copying does not explain the damage, it
// returns an error that wraps ErrCorrupt.
func RepairCopy(cfg Config) error {
	l, err := openLog(cfg, func(l *Log) error { return (&recovery{Log: l}).repairCopy() })
	if err != nil {
		return err
	}
	return l.Close()
}

func (r *recovery) repairCopy() error {
	if err := r.listSegments(); err != nil || len(r.ids) == 0 {
		return err
	}
	start := len(r.ids) - 1 // the original had removed all segments before a gap
	for start > 0 && r.ids[start-1]+1 == r.ids[start] {
		start--
	}
	// Obsolete segments stay if they are intact, because the database may have been copied earlier.
	first, segments := r.cfg.readFirst(), r.Segments()
	if r.ids[len(r.ids)-1] < first { // the log would silently lack records from before the copy
		return fmt.Errorf("%w: the copy has only segments that are older than segment %d", ErrCorrupt, first)
	}
	for i := start; i < len(r.ids); i++ {
		chain, end, err := r.verifySegment(context.Background(), segments[i], r.chain, nil)
		switch r.chain = chain; {
		case err == nil:
		case !errors.Is(err, ErrCorrupt):
			return err
		case i >= len(r.ids)-writableSegments:
			if err := r.cutAt(i, end); err != nil {
				return err
			}
		case r.ids[i] < first:
			start, r.chain = i+1, checksumChain{}
		default:
			return err
		}
	}
	if err := r.deleteSegments(0, start); err != nil {
		return err
	}
	return r.cfg.writeFirst(r.ids[0], true)
}

// cutAt discards everything after an offset in the segment r.ids[i].
func (r *recovery) cutAt(i int, end int64) error {
	if err := r.deleteSegments(i+1, len(r.ids)); err != nil {
		return err
	}
	s, done, err := r.openScanner(r.ids[i])
	if err != nil {
		return err
	}
	defer done()
	return zeroRange(s, min(end, s.size), s.size)
}
