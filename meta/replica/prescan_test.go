package replica_test

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/meta"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// The leader scans deleted keys in the background, so that client listings can skip them.
func TestDeletionsArePrescanned(t *testing.T) {
	c := openRealCluster(t, vfstest.MemoryDir(t), 1, 1, 1)
	defer c.close(t)
	const objects = 1000
	key := func(n int) string { return fmt.Sprintf("queue/%04d", n) }
	for _, remove := range []bool{false, true} {
		for n := range objects {
			cmd := putObject(key(n), []byte("x"))
			cmd.GetPutVersion().Versioning = metapb.Versioning_ENABLED
			if remove {
				cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{
					MarkerId: fmt.Appendf(nil, "%0*d", id.Size, n), Versioning: metapb.Versioning_ENABLED}}
			}
			if _, err := c.client.Apply(t.Context(), meta.GroupForKey(1, benchBucket, key(n)), cmd); err != nil {
				t.Fatal(err)
			}
		}
	}
	stored := func(n int) []byte { return fmt.Appendf(nil, "c%s%s\x00\x01", benchBucket[:], key(n)) }
	want := stored(objects - 100)
	if to := c.host.WaitForPrescan(1, stored(100), want); bytes.Compare(to, want) < 0 {
		t.Errorf("prescan stopped at %q", to)
	}
}

// Each client deletes one part of the keys. The prescans must merge all parts into one skippable
// span.
func TestConcurrentDeletionsArePrescanned(t *testing.T) {
	slowtest.Integration(t)
	c := openRealCluster(t, vfstest.MemoryDir(t), 1, 1, 1)
	defer c.close(t)
	const clients, each = 32, 256
	key := func(n int) string { return fmt.Sprintf("queue/%05d", n) }
	for _, remove := range []bool{false, true} {
		var wg sync.WaitGroup
		for part := range clients {
			wg.Go(func() {
				for n := part * each; n < (part+1)*each; n++ {
					cmd := putObject(key(n), []byte("x"))
					cmd.GetPutVersion().Versioning = metapb.Versioning_ENABLED
					if remove {
						cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{
							MarkerId: fmt.Appendf(nil, "%0*d", id.Size, n), Versioning: metapb.Versioning_ENABLED}}
					}
					if _, err := c.client.Apply(t.Context(), meta.GroupForKey(1, benchBucket, key(n)), cmd); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
	}
	const early = replica.PrescanSampleRate // the first deletions are not sampled
	stored := func(n int) []byte { return fmt.Appendf(nil, "c%s%s\x00\x01", benchBucket[:], key(n)) }
	want := stored(clients*each - 1)
	if to := c.host.WaitForPrescan(1, stored(early), want); bytes.Compare(to, want) < 0 {
		t.Errorf("prescan stopped at %q", to)
	}
}
