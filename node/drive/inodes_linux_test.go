package drive

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/node"
)

const inodesEnv = "HOLDFAST_TEST_INODES"

// When inodes run low, deletions must keep working, and the drive must detect it before Badger
// does.
func TestInodeExhaustionIsTreatedAsFull(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	if os.Getenv(inodesEnv) == "" {
		runInMountNamespace(t)
		return
	}
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "nr_inodes=3000,size=1g"); err != nil {
		slowtest.Unavailable(t, "cannot mount tmpfs: %v", err)
	}
	t.Cleanup(func() { check(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	cfg := testConfig(filepath.Join(dir, "drive"))
	cfg.ReserveBytes = 200 << 20 // 800 inodes
	d := open(t, cfg)
	s := testSpec(1, 65536, 300_000)
	put(t, d, s, content(s, 1))
	files := 0
	leave := func(free int) {
		t.Helper()
		for ; ; files++ {
			var st syscall.Statfs_t
			check(t, syscall.Statfs(dir, &st))
			if int(st.Ffree) <= free {
				break
			}
			check(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(files)), nil, 0o600))
		}
		time.Sleep(2 * statfsTTL)
	}
	leave(700)
	if st := d.Status(); !st.ReadOnly || st.Out || !strings.Contains(st.Reason, "inodes") {
		t.Errorf("with 700 inodes: %+v", st)
	}
	check(t, d.Delete(context.Background(), []node.Shard{s.Shard}))
	check(t, d.index.Flush())
	leave(300)
	_ = d.failIfLowOnSpace()
	if !d.IsOutOfSpace() {
		t.Errorf("the drive is not out of space with 300 free inodes: %v", d.Failed())
	}
	if err := CheckSpace(d.cfg); !kind.Is(err, kind.Full) {
		t.Errorf("CheckSpace with 300 free inodes = %v, want kind.Full", err)
	}
	for n := range files {
		check(t, os.Remove(filepath.Join(dir, fmt.Sprint(n))))
	}
	check(t, d.WaitForSpace(t.Context()))
	_ = waitClosed(d) // returns the error that took the drive offline
	d = open(t, cfg)
	wantNoShard(t, d, s)
	closeDrive(t, d)
}

// runInMountNamespace reruns the test in a subprocess that is allowed to mount file systems.
func runInMountNamespace(t *testing.T) {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), inodesEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.CombinedOutput()
	switch {
	case err != nil && len(out) == 0:
		slowtest.Unavailable(t, "cannot create a namespace: %v", err)
	case err != nil:
		t.Errorf("%v\n%s", err, out)
	case strings.Contains(string(out), "--- SKIP"):
		t.Skipf("%s", out)
	}
}
