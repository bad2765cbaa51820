package audit

import (
	"context"
	"slices"
	"time"

	"holdfast/internal/beat"
)

const (
	// shipLines and shipBytes bound what is sent at once.
	shipLines = 500
	shipBytes = 1 << 20
	// shipPoll is how often is looked for new lines, and shipPatience the longest pause after a failure.
	shipPoll     = time.Second
	shipPatience = time.Minute
)

// sent is how far a receiver is: the number of the last line that it has.
type sent struct {
	Seq uint64 `json:"seq"`
}

// Ship sends all lines to a receiver, in order, until ctx ends. The files are the queue: nobody waits for the receiver, and a node that
// restarts goes on where it was. send returns how many of the first lines have arrived; after a failure some may come twice.
func (l *Log) Ship(ctx context.Context, name string, send func(ctx context.Context, lines [][]byte) (int, error)) {
	note := "sent-" + name + ".json"
	var at sent
	if err := l.cfg.loadState(note, &at); err != nil {
		l.cfg.Logger.Error("it is not known how far a receiver has the audit log: all lines are sent again", "target", name, "file", note, "error", err)
	}
	pause, failing, known := shipPoll, false, l.shipsAgain(name)
	for {
		if found := l.writer.found.Load(); found > 0 && !known {
			known = true
			if at.Seq >= found { // files are gone, or their end: the numbers of these lines were given again
				l.cfg.Logger.Warn("the audit log ends before what a receiver has; it gets all lines since then", "target", name, "has", at.Seq, "log", found-1)
				at.Seq = found - 1
			}
		} else if !known {
			if beat.Pause(ctx, pause) != nil {
				return
			}
			continue
		}
		lines, missing, err := l.after(at.Seq)
		if missing > 0 {
			at.Seq += missing
			l.counts.unsent.Add(missing)
			l.cfg.Logger.Error("lines of the audit log were deleted before a receiver had them: raise --audit-log-size, or repair the receiver", "target", name, "lines", missing)
		}
		done := 0
		if err == nil && len(lines) > 0 {
			done, err = send(ctx, lines)
		}
		if done > 0 {
			at.Seq += uint64(done) //nolint:gosec // at most shipLines
			if err := l.cfg.saveState(note, at); err != nil {
				l.cfg.Logger.Error("cannot note how far a receiver has the audit log: lines come twice after a restart", "target", name, "error", err)
			}
		}
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			if !failing {
				l.cfg.Logger.Warn("a receiver does not take the audit log; it gets the lines later", "target", name, "error", err)
			}
			failing, pause = true, min(2*pause, shipPatience)
		default:
			if failing {
				l.cfg.Logger.Info("a receiver takes the audit log again", "target", name)
			}
			if failing, pause = false, shipPoll; len(lines) > 0 {
				continue
			}
		}
		if beat.Pause(ctx, pause) != nil {
			return
		}
	}
}

// shipsAgain reports whether this process has sent lines to a receiver before.
func (l *Log) shipsAgain(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.shipped[name]
	if l.shipped == nil {
		l.shipped = map[string]bool{}
	}
	l.shipped[name] = true
	return before
}

// after returns the next lines behind a number, and how many before them are not there any more.
func (l *Log) after(seq uint64) (next [][]byte, missing uint64, err error) {
	all, err := files(l.cfg.Dir)
	if err != nil || len(all) == 0 {
		return nil, 0, err
	}
	// The last file that begins at or before the next line has it; if none does, the oldest has what comes then.
	i := len(all) - 1
	for ; i > 0; i-- {
		if first, _ := firstOf(all[i]); first <= seq+1 {
			break
		}
	}
	size := 0
	for _, path := range all[i:] {
		err := lines(path, func(line []byte) bool {
			t, ok := parseEnd(line)
			if !ok || t.Seq <= seq { // it is being written, or was sent
				return endStart(line) >= 0
			}
			if len(next) == 0 {
				missing = t.Seq - seq - 1
			}
			next, size = append(next, slices.Clone(line)), size+len(line)
			return len(next) < shipLines && size < shipBytes
		})
		if err != nil || len(next) >= shipLines || size >= shipBytes {
			return next, missing, err
		}
	}
	return next, missing, nil
}
