package log

import (
	"errors"
	"fmt"
)

// ErrTailMismatch means that a log does not end at the expected Tail. Use Open to find its end.
var ErrTailMismatch = errors.New("log: unexpected end position")

// Tail identifies the end of a closed log.
type Tail struct {
	// At is the position of the mark record that ends the log.
	At Pos
	// Sum is the header checksum of the last record.
	Sum uint64
}

// Tail returns the end of the log, for a later call to Resume. It must be called after Close. The
// second result is false if the log cannot be resumed and must be opened with Open.
func (l *Log) Tail() (Tail, bool) {
	w := &l.w
	if w.failed != nil || w.seg == nil || w.needsHead || w.sealed || !w.marked {
		return Tail{}, false
	}
	return Tail{Pos{w.seg.id, w.pos}, w.prevSum}, true
}

// Resume opens a log whose end is known, without replaying it. Because there is no replay, the
// caller must have saved its own state along with the Tail. The mark record at the end of the log
// proves that nothing has been appended since then. If the log ends elsewhere, Resume returns an
// error that wraps ErrTailMismatch.
func Resume(cfg Config, end Tail) (*Log, error) {
	return openLog(cfg, func(l *Log) error { return l.resumeAt(end) })
}

func (l *Log) resumeAt(end Tail) error {
	r := &recovery{Log: l, chain: checksumChain{end.Sum, true}}
	if err := r.listCurrentSegments(); err != nil {
		return err
	}
	if len(r.ids) == 0 || r.ids[len(r.ids)-1] != end.At.Segment {
		return fmt.Errorf("%w: expected the log to end in segment %d", ErrTailMismatch, end.At.Segment)
	}
	if n := uint64(len(r.ids)); !l.cfg.AllowGaps && r.ids[0]+n-1 != end.At.Segment {
		return fmt.Errorf("%w: a segment is missing", ErrTailMismatch)
	}
	s, done, err := r.openScanner(end.At.Segment)
	if err != nil {
		return err
	}
	defer done()
	h, _, err := s.readRecord(end.At.Offset)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	if err != nil || h.form != formMark || h.prevSum != end.Sum || int64(h.synced) != end.At.Offset {
		return fmt.Errorf("%w: no matching end marker at %s", ErrTailMismatch, end.At)
	}
	r.positionWriter(s, end.At.Offset, false, true)
	return nil
}
