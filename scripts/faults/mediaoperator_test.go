package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// crashInTable ends the process with a real crash of the given kind.
func crashInTable(t *testing.T, kind, dir string) {
	path := filepath.Join(dir, "000001.sst")
	builder := table.NewTableBuilder(table.Options{BlockSize: 4096, TableSize: 1 << 20})
	builder.Add(y.KeyWithTs([]byte("key"), 1), y.ValueStruct{}, 0)
	mapped, err := table.CreateTable(path, builder)
	if err == nil {
		err = os.Truncate(path, 0) // causes SIGBUS, as an I/O error does
	}
	if err != nil {
		t.Fatal(err)
	}
	switch kind {
	case "nil dereference":
		mapped = nil
	case "SIGBUS outside Badger":
		t.Log(string(mapped.Data))
	}
	mapped.NewIterator(0).Rewind()
}

func TestMediaAcceptsOnlyFaultInMappedTable(t *testing.T) {
	if kind := os.Getenv("CRASH_KIND"); kind != "" {
		crashInTable(t, kind, os.Getenv("CRASH_DIR"))
		return
	}
	for kind, want := range map[string]bool{"SIGBUS in Badger": true, "SIGBUS outside Badger": false, "nil dereference": false} {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "CRASH_KIND="+kind, "CRASH_DIR="+t.TempDir())
		out, _ := cmd.CombinedOutput()
		status := cmd.ProcessState.ExitCode()
		for _, stopping := range []bool{false, true} {
			if _, got := explainExit(status, string(out), stopping); got != want || status != goCrashStatus {
				t.Errorf("%s: status %d, accepted %t, want %t:\n%s", kind, status, got, want, out)
			}
		}
	}
}

func TestMediaAcceptsErrorOnlyAtStartOrStop(t *testing.T) {
	const ready, failure = `{"level":"INFO","msg":"ready"}` + "\n", "holdfast: input/output error\n"
	for name, c := range map[string]struct {
		status         int
		output         string
		stopping, want bool
	}{
		"failed start":        {1, failure, false, true},
		"failed stop":         {1, ready + failure, true, true},
		"exit while serving":  {1, ready + failure, false, false},
		"clean exit":          {0, ready, false, false},
		"assertion in Badger": {1, "2026/01/01 00:00:00 Assert failed\n", true, false},
		"killed":              {-1, "", true, false},
	} {
		if _, got := explainExit(c.status, c.output, c.stopping); got != c.want {
			t.Errorf("%s: accepted %t, want %t", name, got, c.want)
		}
	}
}
