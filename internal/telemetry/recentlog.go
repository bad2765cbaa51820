package telemetry

import (
	"bytes"
	"io"
	"log/slog"
	"slices"
	"sync"
)

const (
	// recentLogBytes is the size of each of a RecentLog's two buffers. One buffer holds about 2,000
	// lines.
	recentLogBytes = 384 << 10
	// maxRecentLine is the length in bytes at which a line is truncated, so that one long line
	// cannot evict many others.
	maxRecentLine = 8 << 10
)

// RecentLog keeps the latest lines of a log in memory, for support bundles. The zero value is ready
// to use.
type RecentLog struct {
	mu                sync.Mutex
	previous, current []byte
}

// Tee returns a logger that writes to both logger and l. Regardless of the level of logger, l
// receives all lines at LevelDetail and above. It never receives debug lines, which describe
// individual requests.
func (l *RecentLog) Tee(logger *slog.Logger) *slog.Logger {
	recent, _ := NewLogger(l, "text", levelDetailName) // the format and the level are valid
	return slog.New(slog.NewMultiHandler(logger.Handler(), recent.Handler()))
}

// Write adds one line.
func (l *RecentLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := bytes.TrimSuffix(line[:min(len(line), maxRecentLine)], []byte("\n"))
	if len(l.current)+len(kept) >= recentLogBytes {
		l.previous, l.current = l.current, l.previous[:0]
	}
	l.current = append(append(l.current, kept...), '\n')
	return len(line), nil
}

// Dump writes the lines to w, oldest first.
func (l *RecentLog) Dump(w io.Writer) error {
	l.mu.Lock()
	text := slices.Concat(l.previous, l.current)
	l.mu.Unlock()
	_, err := w.Write(text)
	return err
}
