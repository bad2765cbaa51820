package rescue

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"holdfast/proto/metapb"
)

func TestFailedWriteIsNotRenamed(t *testing.T) {
	for name, write := range map[string]func(dir string) error{
		identityFileName: listIdentity{Cluster: "c"}.verifyOrCreate,
		BucketsFileName: func(dir string) error {
			return saveBuckets(dir, map[string]*metapb.Bucket{"b": {Name: "b"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, name)
			// A directory cannot be written to, but it can be renamed.
			if err := os.Mkdir(path+".new", 0o700); err != nil {
				t.Fatal(err)
			}
			if err := write(dir); err == nil {
				t.Error("the write succeeded")
			}
			if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the temporary file was renamed after a failed write (Lstat: %v)", err)
			}
		})
	}
}
