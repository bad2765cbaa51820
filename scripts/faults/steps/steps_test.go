package steps

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// writesPerThread and threads define the workload of the traced test program.
const writesPerThread, threads = 50, 4

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == Subcommand:
		fmt.Fprintln(os.Stderr, Exec(os.Args[2:]))
		os.Exit(1)
	case os.Getenv("STEPS_TEST_DIR") != "":
		replaceTwice(os.Getenv("STEPS_TEST_DIR"))
		os.Exit(0)
	case os.Getenv("STEPS_TEST_FILE") != "":
		if err := writeConcurrently(os.Getenv("STEPS_TEST_FILE")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// writeConcurrently writes single bytes from several threads, each at distinct offsets.
func writeConcurrently(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	errs := make([]error, threads)
	var wg sync.WaitGroup
	for t := range threads {
		wg.Go(func() {
			for n := range writesPerThread {
				_, err := f.WriteAt([]byte{1}, int64(t*writesPerThread+n))
				errs[t] = errors.Join(errs[t], err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func TestProgramIsKilledBeforeArmedStep(t *testing.T) {
	for _, at := range []int{0, 1, 7, threads * writesPerThread} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), "STEPS_TEST_FILE="+path)
		cmd.Stderr = os.Stderr
		w, err := Start(cmd, at)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPERM) {
			t.Skipf("this kernel has no seccomp notifications: %v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
		_ = cmd.Wait()
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		written := bytes.Count(content, []byte{1})
		least, most := at-threads, at-1 // one step of each other thread may have been interrupted
		if at == 0 {
			least, most = threads*writesPerThread, threads*writesPerThread
		}
		if written < least || written > most || (w.KilledAt() == "") != (at == 0) {
			t.Errorf("killed before step %d (%s): %d bytes were written, want %d to %d", at, w.KilledAt(), written, least, most)
		}
	}
}
