package audit

import (
	"context"
	"slices"
	"time"

	"holdfast/internal/wait"
)

const (
	// maxShipLines and maxShipBytes limit the size of one batch sent to a target.
	maxShipLines = 500
	maxShipBytes = 1 << 20
	// shipPollInterval is how often Ship checks for new lines. maxShipBackoff is the longest delay
	// after a failure.
	shipPollInterval = time.Second
	maxShipBackoff   = time.Minute
)

// shipPosition holds the sequence number of the last line that a target has received.
type shipPosition struct {
	Seq uint64 `json:"seq"`
}

// Ship sends all lines to the named target, in order, until ctx is done. The log files serve as the
// queue, so a slow target never delays a request, and shipping resumes after a restart. The send
// callback returns how many lines at the start of the batch were delivered. After a failure, the
// target may receive duplicates.
func (l *Log) Ship(ctx context.Context, target string, send func(ctx context.Context, lines [][]byte) (int, error)) {
	stateFile := "sent-" + target + ".json"
	var at shipPosition
	if err := l.cfg.loadState(stateFile, &at); err != nil {
		l.cfg.Logger.Error("cannot read audit target position; resending all lines", "target", target, "file", stateFile, "error", err)
	}
	pause, failures, known := shipPollInterval, 0, l.markShipping(target)
	for {
		if found := l.writer.initialSeq.Load(); found > 0 && !known {
			known = true
			if at.Seq >= found { // Files were deleted or truncated, so sequence numbers have been reused.
				l.cfg.Logger.Warn("audit target position is past the end of the log; resuming from the end", "target", target, "has", at.Seq, "log", found-1)
				at.Seq = found - 1
			}
		} else if !known {
			if wait.Sleep(ctx, pause) != nil {
				return
			}
			continue
		}
		lines, missing, err := l.readLinesAfter(at.Seq)
		if missing > 0 {
			at.Seq += missing
			l.counts.unsent.Add(missing)
			l.cfg.Logger.Error("audit lines were deleted before they were sent; increase --audit-log-size or repair the target", "target", target, "lines", missing)
		}
		done := 0
		if err == nil && len(lines) > 0 {
			done, err = send(ctx, lines)
		}
		if done > 0 {
			at.Seq += uint64(done) //nolint:gosec // at most maxShipLines
			if err := l.cfg.saveState(stateFile, at); err != nil {
				l.cfg.Logger.Error("cannot save audit target position; lines will be resent after a restart", "target", target, "error", err)
			}
		}
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			if failures == 0 {
				l.cfg.Logger.Warn("cannot send audit log to target; will retry", "target", target, "error", err)
			}
			failures++
			pause = wait.Backoff(failures, 2*shipPollInterval, maxShipBackoff)
		default:
			if failures > 0 {
				l.cfg.Logger.Info("audit target is accepting lines again", "target", target)
			}
			if failures, pause = 0, shipPollInterval; len(lines) > 0 {
				continue
			}
		}
		if wait.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// markShipping records that Ship was called for a target. It reports whether Ship had already been
// called for that target in this process.
func (l *Log) markShipping(target string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.shipped[target]
	if l.shipped == nil {
		l.shipped = map[string]bool{}
	}
	l.shipped[target] = true
	return before
}

// readLinesAfter returns the next batch of lines after sequence number seq. It also returns the
// number of lines that are missing between seq and the start of the batch.
func (l *Log) readLinesAfter(seq uint64) (lines [][]byte, missing uint64, err error) {
	all, err := listLogFiles(l.cfg.Dir)
	if err != nil || len(all) == 0 {
		return nil, 0, err
	}
	// Start at the file that should contain line seq+1. If that file has been deleted, start at the
	// oldest file.
	i := len(all) - 1
	for ; i > 0; i-- {
		if first, _ := parseFileName(all[i]); first <= seq+1 {
			break
		}
	}
	size := 0
	for _, path := range all[i:] {
		err := scanLines(path, func(line []byte) bool {
			t, ok := parseTrailer(line)
			if !ok || t.Seq <= seq { // incomplete or already sent
				return trailerOffset(line) >= 0
			}
			if len(lines) == 0 {
				missing = t.Seq - seq - 1
			}
			lines, size = append(lines, slices.Clone(line)), size+len(line)
			return len(lines) < maxShipLines && size < maxShipBytes
		})
		if err != nil || len(lines) >= maxShipLines || size >= maxShipBytes {
			return lines, missing, err
		}
	}
	return lines, missing, nil
}
