package steps

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// replaceTwice replaces a file twice, and prints the calls that fail.
func replaceTwice(dir string) {
	for round := range 2 {
		path := filepath.Join(dir, fmt.Sprint(round, ".new"))
		report := func(call string, err error) bool {
			if err != nil {
				fmt.Printf("%s %d: %v\n", call, round+1, errors.Unwrap(err))
			}
			return err != nil
		}
		f, err := os.Create(path)
		if report("create", err) {
			continue
		}
		_, err = f.WriteString("content")
		report("write", err)
		report("fsync", f.Sync())
		report("close", f.Close())
		_, err = os.ReadFile(path) // not a step
		report("read", err)
		report("rename", os.Rename(path, filepath.Join(dir, "file")))
	}
}

func TestFailureAffectsOnlySelectedStep(t *testing.T) {
	want := map[string]int{"create dir/N.new": 2, "write dir/N.new": 2, "fsync dir/N.new": 2, "rename dir/N.new": 2}
	for kind := range want {
		dir := filepath.Join(t.TempDir(), "dir")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		cmd := exec.Command(os.Args[0])
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "STEPS_TEST_DIR="+dir), &out, os.Stderr
		called := false
		w, err := StartFailing(cmd, Failure{Kind: kind, N: 2, Errno: unix.EDQUOT, Before: func() { called = true }})
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPERM) {
			t.Skipf("this kernel has no seccomp notifications: %v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Fatal(err)
		}
		call, _, _ := strings.Cut(kind, " ")
		if failed := w.Disarm(); !strings.HasPrefix(failed, call) || !strings.HasSuffix(failed, "/dir/1.new") || !called {
			t.Errorf("%s: the failed step is %q; Before was called: %t", kind, failed, called)
		}
		if want := fmt.Sprintf("%s 2: %v\n", call, unix.EDQUOT); out.String() != want {
			t.Errorf("%s: the program printed %q, want %q", kind, out.String(), want)
		}
		if got := w.Kinds(); call != "create" && !maps.Equal(got, want) {
			t.Errorf("%s: got the kinds %v, want %v", kind, got, want)
		}
	}
}
