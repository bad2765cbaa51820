//go:build integration

package server_test

import (
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/vfs"
	"holdfast/node/drive"
)

// Releases up to 0.3.0 ignore the protocol level of a single server, but reject a drive format
// above 1.
func TestSingleServerLocksOutOlderReleases(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
	s := f.Start(t)
	for _, path := range f.Config.Data {
		servertest.Eventually(t, "a new drive format in "+path, func() bool {
			identity, err := drive.ReadIdentity(vfs.OS{}, path)
			return err == nil && identity.Format > 1
		})
	}
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	f.Start(t).WaitFullRedundancy(t)
}
