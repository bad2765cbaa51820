package server_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// Two of an object's three drives are missing while the third is drained. Only one of them returns,
// so the object can be read only with the shard that has moved.
func TestDrainKeepsShardsOfUnreadableObject(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 9, erasure.Scheme{K: 2, M: 1})
	f.Config.Metadata, f.Config.Data = f.Config.Data[:3], f.Config.Data[3:] // the groups must keep their quorum
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, r, "the groups are on the metadata drives", func(s operations.Status) bool {
		return s.Metadata != nil && s.Metadata.GroupsMoving == 0 && s.Rebalance.Surveyed && s.Rebalance.LeftReplicas == 0
	})
	body := servertest.Payload(1_000_000)
	r.Put(t, "key", body, nil)
	var holders []operations.DriveStatus
	waitForStatus(t, r, "three drives have a shard", func(s operations.Status) bool {
		holders = slices.DeleteFunc(s.Drives, func(d operations.DriveStatus) bool { return d.Shards == 0 })
		return len(holders) == 3
	})
	all := f.Config.Data
	restartWithout := func(missing ...operations.DriveStatus) {
		if err := r.Stop(); err != nil {
			t.Fatal(err)
		}
		f.Config.Data = slices.DeleteFunc(slices.Clone(all), func(path string) bool {
			return slices.ContainsFunc(missing, func(d operations.DriveStatus) bool { return d.Path == path })
		})
		r = f.Start(t)
	}

	restartWithout(holders[1], holders[2])
	if code, text := r.SendRequest(t, servertest.Root, "s3", "GET", "/bucket/key", ""); code != http.StatusServiceUnavailable {
		t.Errorf("GET with one of three shards: %d %.200s, want 503", code, text)
	}
	callAdmin(t, r, "POST", "drives/drain?drive="+holders[0].ID)
	waitForStatus(t, r, "the drive is retired", func(s operations.Status) bool {
		return slices.ContainsFunc(s.Drives, func(d operations.DriveStatus) bool {
			return d.ID == holders[0].ID && d.State == operations.StateRetired
		})
	})

	restartWithout(holders[0], holders[1])
	r.CheckObject(t, "key", body, nil)
}
