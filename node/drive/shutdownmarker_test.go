package drive

import (
	"errors"
	"os"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/node/drive/log"
)

// writeRaftLogAndClose writes a Raft log record and closes the drive with a summary.
func writeRaftLogAndClose(t *testing.T, cfg Config) *Drive {
	t.Helper()
	d := open(t, cfg)
	l, err := d.OpenRaftLog(func(log.Pos, uint8, []byte) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	l.Append(1, [][]byte{make([]byte, 1000)}, func(_ log.Pos, err error) { done <- err })
	if err := errors.Join(<-done, l.Close()); err != nil {
		t.Fatal(err)
	}
	d.SetRaftSummary([]byte("all is well"))
	closeDrive(t, d)
	return d
}

// resumedSummary returns the summary that ResumeRaftLog provides, or "" if there is none.
func resumedSummary(d *Drive) (summary string) {
	if l := d.ResumeRaftLog(func(s []byte) error { summary = string(s); return nil }); l == nil {
		return ""
	}
	return summary
}

// The summary must also be ignored if an older release has used the drive since.
func TestSummaryIsUsedOnlyAfterCleanShutdown(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for name, row := range map[string]struct {
		change func(t *testing.T, cfg Config, d *Drive)
		want   string
	}{
		"a clean stop":   {func(*testing.T, Config, *Drive) {}, "all is well"},
		"a crash":        {func(t *testing.T, _ Config, d *Drive) { removeFile(t, d.path(cleanName)) }, ""},
		"an older build": {func(t *testing.T, _ Config, d *Drive) { overwriteFile(t, d.path(cleanName), nil) }, ""},
		"a damaged mark": {func(t *testing.T, _ Config, d *Drive) { flipFileByte(t, d.path(cleanName), 40) }, ""},
		"another stop":   {func(t *testing.T, cfg Config, _ *Drive) { closeDrive(t, open(t, cfg)) }, ""},
		"another log":    {func(t *testing.T, _ Config, d *Drive) { removeFile(t, d.path(raftName+"/000001.log")) }, ""},
	} {
		cfg := testConfig(vfstest.MemoryDir(t))
		row.change(t, cfg, writeRaftLogAndClose(t, cfg))
		d := open(t, cfg)
		if got := resumedSummary(d); got != row.want {
			t.Errorf("after %s the summary is %q, want %q", name, got, row.want)
		}
		if resumedSummary(d) != "" {
			t.Errorf("after %s the summary is returned twice", name)
		}
		closeDrive(t, d)
	}
}

func removeFile(t *testing.T, path string) {
	t.Helper()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
}

func overwriteFile(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// Corruption in a log that was not replayed must be reported. Only a repair may replay the log: an
// ordinary restart would lose a drive that still works and may be the only one.
func TestUnreadRaftLogIsVerifiedLater(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	flipFileByte(t, writeRaftLogAndClose(t, cfg).path(raftName+"/000001.log"), 64+40+500)
	reported := make(chan error, 1)
	cfg.OnReopenNeeded = func(_ id.Drive, err error) { reported <- err }
	cfg.deferredWorkDelay = 1 << 30 // about one second
	d := open(t, cfg)
	if resumedSummary(d) == "" {
		t.Error("the log was not resumed")
	}
	if err := <-reported; !kind.Is(err, kind.Corrupt) {
		t.Errorf("reported error: %v", err)
	}
	d.SetRaftSummary([]byte("all is well"))
	closeDrive(t, d)
	cfg.OnReopenNeeded = nil
	if d = open(t, cfg); resumedSummary(d) == "" {
		t.Error("the log was not resumed after an ordinary restart")
	}
	cfg.Suspect = d.VerifyMetadata(t.Context())
	d.SetRaftSummary([]byte("all is well"))
	closeDrive(t, d)
	d = open(t, cfg)
	defer closeDrive(t, d)
	if resumedSummary(d) != "" {
		t.Error("a damaged log was resumed")
	}
}
