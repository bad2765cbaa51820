package gossip

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

// logLimiter allows one log message per key in each logInterval.
type logLimiter struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// maxLimiterKeys is the maximum number of keys in a logLimiter. The limit is needed because the
// keys contain addresses of untrusted peers.
const maxLimiterKeys = 1024

func (l *logLimiter) allow(key string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last, ok := l.last[key]; ok && now.Sub(last) < logInterval {
		return false
	}
	if len(l.last) >= maxLimiterKeys {
		clear(l.last)
	}
	l.last[key] = now
	return true
}

// logAdapter parses memberlist's text log and forwards it to slog.
type logAdapter struct{ g *Gossip }

// decryptErrorText is part of the message that memberlist logs for a packet encrypted with an
// unknown key.
const decryptErrorText = "o installed keys could decrypt the message"

// routineWarnings lists the prefixes of memberlist warnings that are downgraded to debug level.
// These warnings are either harmless or already reported in more detail by this package.
var routineWarnings = []string{
	"Failed fallback TCP ping", "Push/Pull with", "Failed to send", "Refuting", "Got ping for unexpected node",
	"failed to receive", "Failed push/pull merge", "Ignoring", "ignoring", "Failed to resolve", "Failed to forward",
}

func (l *logAdapter) Write(b []byte) (int, error) {
	line := strings.TrimSpace(string(b))
	g := l.g
	if strings.Contains(line, decryptErrorText) {
		_, from, _ := strings.Cut(line, "from=")
		from, _, _ = strings.Cut(from, " ")
		host := from
		if h, _, err := net.SplitHostPort(from); err == nil { // each stream has a different source port
			host = h
		}
		if g.logLimiter.allow("secret "+host, time.Now()) {
			g.cfg.Logger.Warn("ignoring a node with a different cluster secret", "address", from)
		}
		return len(b), nil
	}
	level := slog.LevelDebug
	if _, rest, ok := strings.Cut(line, " ["); ok { // strip the timestamp
		line = "[" + rest
	}
	mark, text, _ := strings.Cut(line, " ")
	if mark == "[ERR]" || mark == "[ERROR]" || mark == "[WARN]" {
		level = slog.LevelWarn
	}
	text = strings.TrimPrefix(text, "memberlist: ")
	for _, r := range routineWarnings {
		if strings.HasPrefix(text, r) {
			level = slog.LevelDebug
		}
	}
	head, _, _ := strings.Cut(text, ":")
	if level > slog.LevelDebug && !g.logLimiter.allow("line "+head, time.Now()) {
		level = slog.LevelDebug
	}
	g.cfg.Logger.Log(context.Background(), level, "gossip: "+text)
	return len(b), nil
}
