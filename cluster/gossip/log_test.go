package gossip

import (
	"fmt"
	"log/slog"
	"testing"
	"time"
)

func TestSecretMismatchIsLoggedOncePerHost(t *testing.T) {
	var out logBuffer
	g := &Gossip{cfg: Config{Logger: slog.New(slog.NewTextHandler(&out, nil))}}
	g.logLimiter.last = map[string]time.Time{}
	for _, from := range []string{"10.0.0.1:40001", "10.0.0.1:40002", "[fd00::1]:40001", "[fd00::1]:40002", "[fd00::2]:40001", "<unknown address>"} {
		fmt.Fprintf(&logAdapter{g: g}, "2026/01/01 00:00:00 [ERR] memberlist: Decrypt packet failed: no installed keys could decrypt the message from=%s\n", from)
	}
	if n := out.count("different cluster secret"); n != 4 {
		t.Errorf("%d lines:\n%s", n, out.String())
	}
}
