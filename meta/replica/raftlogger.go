package replica

import (
	"context"
	"fmt"
	"log/slog"
)

// raftLogger adapts slog to Raft's logger interface. It lowers the level of each message, because
// Raft logs every election and vote at info level.
type raftLogger struct {
	log   *slog.Logger
	group uint32
	id    uint64
}

func (l raftLogger) logf(level slog.Level, format string, v []any) {
	if l.log.Enabled(context.Background(), level) {
		l.log.Log(context.Background(), level, "raft: "+fmt.Sprintf(format, v...), "group", l.group, "raft_id", l.id)
	}
}

func (l raftLogger) Debug(v ...any)              { l.Debugf("%s", fmt.Sprint(v...)) }
func (l raftLogger) Debugf(f string, v ...any)   { l.logf(slog.LevelDebug, f, v) }
func (l raftLogger) Info(v ...any)               { l.Infof("%s", fmt.Sprint(v...)) }
func (l raftLogger) Infof(f string, v ...any)    { l.logf(slog.LevelDebug, f, v) }
func (l raftLogger) Warning(v ...any)            { l.Warningf("%s", fmt.Sprint(v...)) }
func (l raftLogger) Warningf(f string, v ...any) { l.logf(slog.LevelDebug, f, v) }
func (l raftLogger) Error(v ...any)              { l.Errorf("%s", fmt.Sprint(v...)) }
func (l raftLogger) Errorf(f string, v ...any)   { l.logf(slog.LevelWarn, f, v) }

// Fatal panics, like Panic. The loop recovers and takes the drive offline.
func (l raftLogger) Fatal(v ...any)            { l.Panic(v...) }
func (l raftLogger) Fatalf(f string, v ...any) { l.Panicf(f, v...) }
func (l raftLogger) Panic(v ...any)            { panic(fmt.Sprint(v...)) }
func (l raftLogger) Panicf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
