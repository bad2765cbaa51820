package server_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// A server can write start.json to a directory whose drive was just removed. That directory must
// still count as empty and become a new drive, and the old token must not be mistaken for a
// restored backup.
func TestDirectoryWithOnlyStartFileIsEmpty(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 2})
	end := func(s *servertest.Server) {
		t.Helper()
		if err := s.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	s, body := f.Start(t), servertest.Payload(100_000)
	if err := s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	s.Put(t, "key", body, nil)
	end(s)
	dir := f.Config.Data[1]
	leave := func(name, content string) {
		t.Helper()
		for _, err := range []error{os.RemoveAll(dir), os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600)} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	leave("photo.jpg", "of somebody else")
	f.CheckStartFails(t, "not empty")
	leave("start.json", `{"format":1,"last":"00ff","next":null}`)
	for range 2 {
		s = f.Start(t)
		s.CheckObject(t, "key", body, nil)
		if _, err := os.Stat(filepath.Join(dir, "drive.json")); err != nil {
			t.Error(err)
		}
		end(s)
	}
}
