//go:build integration

package console_test

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/browsertest"
	"holdfast/internal/testsupport/servertest"
)

// waitForUploads waits until all uploads are complete. File names appear in the transfer list
// earlier than that.
func waitForUploads(p *browsertest.Page) {
	p.WaitUntil("!document.querySelector('dialog[open]') && document.querySelector('.transfers [data-state=done]') && !document.querySelector('.transfers li:not([data-state=done])')")
}

// An upload requires confirmation before it overwrites objects. If the user selects the same files
// again, only the missing ones are sent.
func TestUploadConfirmsBeforeOverwrite(t *testing.T) {
	t.Parallel()
	s := newTestEnv(t, 1, erasure.Scheme{})
	if err := s.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	p := s.openSignedIn(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
	file := func(name, text string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	has := func(name, want string) {
		t.Helper()
		o, err := s.GetObject(t.Context(), "photos", name, minio.GetObjectOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(o); err != nil || string(text) != want {
			t.Errorf("%s has %q, want %q: %v", name, text, want, err)
		}
	}
	upload := func(files ...string) {
		t.Helper()
		p.Click("Upload")
		p.SetFiles("dialog input[multiple]", files...)
		p.WaitForText("Folder")
	}
	p.Click("photos")
	upload(file("a.png", "first"))
	p.Click("Upload")
	waitForUploads(p)

	upload(file("a.png", "another one"), file("b.png", "new"))
	p.Click("Upload 2 files")
	p.WaitForText("1 file has the same name as an existing object")
	s.screenshot(p, "upload-taken")
	p.Click("Upload 2 files")
	waitForUploads(p)
	has("a.png", "first")
	has("b.png", "new")

	upload(file("a.png", "another one"))
	p.Click("Upload")
	p.SelectOption("Existing objects", "Replace")
	p.Click("Upload")
	waitForUploads(p)
	has("a.png", "another one")
	for _, problem := range p.Errors() {
		t.Error(problem)
	}
}
