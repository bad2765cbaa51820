//go:build integration

package console_test

import (
	"bytes"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// An operator previews a scheme, has to accept its lower tolerance, and sees the data re-encoded.
func TestChangeScheme(t *testing.T) {
	t.Parallel()
	s := newTestEnv(t, 4, erasure.Scheme{K: 2, M: 2})
	if err := s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	s.Put(t, "object", bytes.Repeat([]byte{1}, 1<<20), nil)
	p := s.openSignedIn(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
	p.Eval("location.hash = '#/cluster'", nil)
	p.WaitForText("Nothing to re-encode")
	p.Click("Change scheme")
	p.Fill("Data shards + parity shards", "8+4")
	p.Click("Preview")
	p.WaitForText("needs 12 drives, but the cluster has 4")
	p.Fill("Data shards + parity shards", "3 + 1")
	p.Click("Preview")
	p.WaitForText("Change the scheme to 3+1?")
	p.WaitUntil("document.querySelector('dialog [type=submit]').disabled")
	s.screenshot(p, "change-scheme")
	p.Click("I accept that the cluster will tolerate fewer failures")
	p.Click("Change scheme")
	p.WaitUntil(`[...document.querySelectorAll('tr')].some((r) => /^3\+1\s*Current scheme/.test(r.innerText))`)
	p.Click("Use all shards")
	p.WaitForText("They use all shards of the scheme.")
	s.screenshot(p, "scheme")
}
