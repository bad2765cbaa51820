package servercmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"syscall"

	"holdfast/internal/telemetry"
)

// Line prefixes that set the priority in the systemd journal. Without them, "journalctl -p warning"
// would show none of the server's messages.
const (
	journalError   = "<3>"
	journalWarning = "<4>"
	journalInfo    = "<6>"
	journalDebug   = "<7>"
)

// envJournal is the variable in which systemd passes the device and inode numbers of the journal
// stream.
const envJournal = "JOURNAL_STREAM"

// isJournalStream reports whether f is the systemd journal stream. streamID is the value of
// JOURNAL_STREAM.
func isJournalStream(f *os.File, streamID string) bool {
	info, err := f.Stat()
	if err != nil || streamID == "" {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && streamID == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// ErrorOutput returns the writer for a command's final error. If standard error is the systemd
// journal, the writer marks each line as an error.
func ErrorOutput() io.Writer {
	if isJournalStream(os.Stderr, os.Getenv(envJournal)) {
		return prefixWriter{os.Stderr, journalError}
	}
	return os.Stderr
}

// newLogger returns a logger that writes to w. If journal is set, each line is prefixed with its
// journal priority.
func newLogger(w io.Writer, journal bool, format, level string) (*slog.Logger, error) {
	if !journal {
		return telemetry.NewLogger(w, format, level)
	}
	h := journalHandler{}
	for _, priority := range []string{journalError, journalWarning, journalInfo, journalDebug} {
		l, err := telemetry.NewLogger(prefixWriter{w, priority}, format, level)
		if err != nil {
			return nil, err
		}
		h[priority] = l.Handler()
	}
	return slog.New(h), nil
}

// prefixWriter adds a prefix to every line. Each write must consist of complete lines.
type prefixWriter struct {
	io.Writer
	prefix string
}

func (p prefixWriter) Write(b []byte) (int, error) {
	text := make([]byte, 0, len(b)+len(p.prefix))
	for line := range bytes.Lines(b) {
		text = append(append(text, p.prefix...), line...)
	}
	if _, err := p.Writer.Write(text); err != nil {
		return 0, err
	}
	return len(b), nil
}

// journalHandler is a slog.Handler that dispatches each record to the handler for its journal
// priority.
type journalHandler map[string]slog.Handler

func (h journalHandler) forLevel(l slog.Level) slog.Handler {
	switch {
	case l >= slog.LevelError:
		return h[journalError]
	case l >= slog.LevelWarn:
		return h[journalWarning]
	case l >= slog.LevelInfo:
		return h[journalInfo]
	}
	return h[journalDebug]
}

func (h journalHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return h.forLevel(l).Enabled(ctx, l)
}

func (h journalHandler) Handle(ctx context.Context, r slog.Record) error {
	return h.forLevel(r.Level).Handle(ctx, r)
}

func (h journalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.mapHandlers(func(o slog.Handler) slog.Handler { return o.WithAttrs(attrs) })
}

func (h journalHandler) WithGroup(name string) slog.Handler {
	return h.mapHandlers(func(o slog.Handler) slog.Handler { return o.WithGroup(name) })
}

func (h journalHandler) mapHandlers(fn func(slog.Handler) slog.Handler) journalHandler {
	changed := journalHandler{}
	for priority, o := range h {
		changed[priority] = fn(o)
	}
	return changed
}
