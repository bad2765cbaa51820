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
func TestRefusalsAreLoggedByReason(t *testing.T) {
	var log bytes.Buffer
	now := time.Unix(1_000_000, 0)
	r := refusals{logger: slog.New(slog.NewTextHandler(&log, nil)), now: func() time.Time { return now }}
	for range 30 {
		for _, host := range []string{"a", "b", "c"} {
			r.note(host+":9001", "secret")
		}
		now = now.Add(time.Second)
	}
	if lines := strings.Count(log.String(), "\n"); lines != 2 || !strings.Contains(log.String(), `peer="a, b, c" reason=secret`) {
		t.Errorf("%d lines:\n%s", lines, &log)
	}
	now = now.Add(refusalEvery)
	r.note("b:1", "secret")
	if !strings.HasSuffix(log.String(), "peer=b reason=secret\n") {
		t.Errorf("a minute later:\n%s", &log)
	}
	for n := range 2 * refusalPeers {
		r.note("a:1", strings.Repeat("x", n))
	}
	if len(r.causes) > refusalPeers || r.peers > refusalPeers {
		t.Errorf("%d reasons, %d peers", len(r.causes), r.peers)
	}
}
