package server

import (
	"log/slog"
	"strings"
	"testing"
)

func TestMemoryDefaultsFitCgroupLimit(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	for _, c := range []struct {
		drives   int
		explicit int64
		warning  string
	}{{2, 0, ""}, {6, 0, "too small"}, {2, 1 << 30, "exceed"}} {
		var log strings.Builder
		cfg := config{Config: Config{Data: make([]string, c.drives), MemoryLimit: c.explicit, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			Network: Network{ReadCache: 256 << 20, ReadCacheIsDefault: true}}}
		if heap := cfg.fitToMemoryLimit(512 << 20); heap != 336<<20 || cfg.Network.ReadCache != 64<<20 {
			t.Errorf("%+v: heap %d, read cache %d", c, heap, cfg.Network.ReadCache)
		}
		if got := log.String(); !strings.Contains(got, c.warning) || (got == "") != (c.warning == "") {
			t.Errorf("%+v: logged %q", c, got)
		}
	}
}
