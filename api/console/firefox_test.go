//go:build integration

package console_test

import (
	"crypto/sha256"
	"io"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/api/console"
	"holdfast/erasure"
	"holdfast/internal/browsertest"
)

// This is an end-to-end smoke test for Firefox. To run all tests of this package in Firefox:
//
//	TEST_BROWSER=firefox go test -tags integration ./api/console
func TestUploadAndDownloadInFirefox(t *testing.T) {
	t.Setenv(browsertest.Choice, "firefox")
	s := newStage(t, 1, erasure.Scheme{})
	if err := s.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	p := s.browser.Open(t, "https://"+s.Address+console.Prefix+"#/objects/photos")
	signIn(p)
	file, sum := writeFile(t, "film.mov", large)
	p.Click("Upload")
	p.Files("dialog input[multiple]", file)
	p.See("film.mov, 36 MiB")
	p.Click("Upload")
	arrived(p)
	s.has(t, "photos", "film.mov", sum)
	p.Click("Download film.mov")
	saved := s.browser.Saved(t, "film.mov")
	defer saved.Close()
	h := sha256.New()
	if n, err := io.Copy(h, saved); err != nil || [32]byte(h.Sum(nil)) != sum {
		t.Errorf("downloaded %d bytes that differ from the upload: %v", n, err)
	}
	for _, problem := range p.Problems() {
		t.Error(problem)
	}
}
