package rpc

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// A node with a different secret rejects every other node once per second, which must not flood the
// log.
func TestRejectionsGroupedByReason(t *testing.T) {
	var log bytes.Buffer
	now := time.Unix(1_000_000, 0)
	r := rejectionLog{logger: slog.New(slog.NewTextHandler(&log, nil)), now: func() time.Time { return now }}
	for range 30 {
		for _, host := range []string{"a", "b", "c"} {
			r.record(host+":9001", "secret")
		}
		now = now.Add(time.Second)
	}
	if lines := strings.Count(log.String(), "\n"); lines != 2 || !strings.Contains(log.String(), `peer="a, b, c" reason=secret`) {
		t.Errorf("%d lines:\n%s", lines, &log)
	}
	now = now.Add(rejectionLogInterval)
	r.record("b:1", "secret")
	if !strings.HasSuffix(log.String(), "peer=b reason=secret\n") {
		t.Errorf("a minute later:\n%s", &log)
	}
	for n := range 2 * maxRejectedPeers {
		r.record("a:1", strings.Repeat("x", n))
	}
	if len(r.reasons) > maxRejectedPeers || r.peers > maxRejectedPeers {
		t.Errorf("%d reasons, %d peers", len(r.reasons), r.peers)
	}
}
