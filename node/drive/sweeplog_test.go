package drive

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/testsupport/vfstest"
	"holdfast/node"
)

func TestSweepLogsOneSummary(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.BlobBytes = 5000
	d := open(t, cfg)
	var aborts []func()
	for _, s := range []node.Spec{testSpec(1, 4096, 8000), testSpec(2, 4096, 8000), testSpec(3, 4096, 8000)} {
		w, err := d.Create(t.Context(), s)
		if err == nil {
			err = w.WriteBlock(t.Context(), node.AllocBlock(4096), node.Checksum(node.AllocBlock(4096)))
		}
		if err != nil {
			t.Fatal(err)
		}
		aborts = append(aborts, w.Abort)
	}
	d.gc.stop()
	cfg.Path = filepath.Join(vfstest.MemoryDir(t), "drive")
	copyDrive(t, d.cfg.Path, cfg.Path, skipMemtables)
	for _, abort := range aborts {
		abort()
	}
	closeDrive(t, d)

	var log bytes.Buffer
	cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
	d = open(t, cfg)
	d.deferred.work.Wait()
	closeDrive(t, d)
	if text := log.String(); strings.Count(text, "unfinished upload") != 1 || !strings.Contains(text, "files=") {
		t.Errorf("want one line for all removed files, got:\n%s", text)
	}
}
