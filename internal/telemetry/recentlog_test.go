package telemetry

import (
	"log/slog"
	"strings"
	"testing"
)

func TestRecentLogKeepsTheLatestLines(t *testing.T) {
	var recent RecentLog
	var main, dump strings.Builder
	logger := recent.Tee(slog.New(slog.NewTextHandler(&main, &slog.HandlerOptions{Level: slog.LevelWarn})))
	logger.Info("oldest")
	for range 200 {
		logger.Info(strings.Repeat("x", 2*maxRecentLine))
	}
	logger.Debug("per request")
	logger.Log(t.Context(), LevelDetail, "election")
	logger.Warn("newest", "uri", "/b/k?X-Amz-Signature=canary")
	if err := recent.Dump(&dump); err != nil {
		t.Fatal(err)
	}
	text := dump.String()
	for part, want := range map[string]bool{"oldest": false, "per request": false, "canary": false, "election": true, "newest": true} {
		if strings.Contains(text, part) != want {
			t.Errorf("the log contains %q: %t, want %t", part, !want, want)
		}
	}
	if len(text) < recentLogBytes-maxRecentLine || len(text) > 2*recentLogBytes || !strings.HasPrefix(text, "time=") {
		t.Errorf("the log has %d bytes and starts with %.20q", len(text), text)
	}
	if n := strings.Count(main.String(), "\n"); n != 1 {
		t.Errorf("the main log has %d lines, want 1", n)
	}
}
