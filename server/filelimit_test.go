package server

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/health"
	"holdfast/internal/sysinfo"
	"holdfast/node/drive"
)

func TestNeededFileLimitCoversDrivesAndClients(t *testing.T) {
	for _, c := range [][2]int{{0, 0}, {1, 10}, {12, 4000}, {60, 30_000}} {
		limit := neededLimits(c[0], c[1]).Files
		left, want := limit-maxClientConns(limit), baseFiles+drive.ResourceUse(c[0], 2*c[1]).Files
		if left != want {
			t.Errorf("%d drives, %d tables: clients leave %d of %d files, want %d", c[0], c[1], left, limit, want)
		}
	}
}

func TestLimitWarningsFollowTheTables(t *testing.T) {
	var m limitMonitor
	var logged bytes.Buffer
	dir, limits := filepath.Join(t.TempDir(), "badger"), neededLimits(1, 2)
	m.add(filepath.Dir(dir))
	check := func(when string, limits sysinfo.Limits, problems, lines int) {
		t.Helper()
		m.countTables() // without the timeout
		m.check(limits, slog.New(slog.NewTextHandler(&logged, nil)))
		if got := m.problems(limits); len(got) != problems || got.Has(health.LimitTooLow, "") != (problems > 0) || strings.Count(logged.String(), "\n") != lines {
			t.Fatalf("%s: want %d problems and %d log lines, got %q and:\n%s", when, problems, lines, got, &logged)
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for n, want := range []int{0, 0, 2, 2} {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%06d.sst", n)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		check(fmt.Sprint(n+1, " tables"), limits, want, want)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	check("unreadable drive", limits, 2, 2)
	check("raised limits", neededLimits(1, 4), 0, 2)
	m.add(t.TempDir())
	check("added drive", neededLimits(1, 4), 2, 4)
}
