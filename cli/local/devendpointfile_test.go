package local

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestDevEndpointRequiresRunningServerAndPrivateFile(t *testing.T) {
	const endpoint = "https://127.0.0.1:1"
	for name, change := range map[string]func(f *os.File) error{
		"server stopped":     (*os.File).Close,
		"writable by others": func(f *os.File) error { return f.Chmod(0o666) },
		"other owner":        func(f *os.File) error { return f.Chown(os.Geteuid()+1, -1) },
		"symbolic link": func(f *os.File) error {
			if err := os.Rename(f.Name(), f.Name()+".moved"); err != nil {
				return err
			}
			return os.Symlink(filepath.Base(f.Name())+".moved", f.Name())
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			f, err := PublishDevEndpoint(dir, endpoint)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if got := FindDevEndpoint(dir); got != endpoint {
				t.Fatalf("before the change: got %q", got)
			}
			if err := change(f); os.IsPermission(err) {
				t.Skip("requires root")
			} else if err != nil {
				t.Fatal(err)
			}
			// A child process of a parallel test can hold the lock between fork and exec.
			for deadline := time.Now().Add(10 * time.Second); FindDevEndpoint(dir) != ""; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatal("the endpoint is still used")
				}
			}
		})
	}
}
