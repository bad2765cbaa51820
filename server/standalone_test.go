package server_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/server"
)

// callAdminJSON calls the admin API and decodes the JSON response into result.
func callAdminJSON(t *testing.T, r *servertest.Server, method, path string, result any) {
	t.Helper()
	if err := json.Unmarshal(callAdmin(t, r, method, path), result); err != nil {
		t.Fatal(err)
	}
}

// waitForStatus polls the cluster status until cond returns true.
func waitForStatus(t *testing.T, r *servertest.Server, what string, cond func(s operations.Status) bool) (s operations.Status) {
	t.Helper()
	for end := time.Now().Add(10 * servertest.Timeout); ; time.Sleep(200 * time.Millisecond) {
		s = operations.Status{}
		if callAdminJSON(t, r, "GET", "status", &s); cond(s) {
			return s
		}
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s; %+v", what, s)
		}
	}
}

// Like a cluster, a standalone server can add and drain drives while it serves reads.
func TestStandaloneAddsAndRemovesDrives(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 1, M: 2})
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	bodies := map[string][]byte{}
	for i := range 20 {
		key := fmt.Sprint("o", i)
		bodies[key] = servertest.Payload(100 + i*20_000)
		r.Put(t, key, bodies[key], nil)
	}
	stop := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		for {
			for key, body := range bodies {
				select {
				case <-stop:
					return
				default:
					r.CheckObject(t, key, body, nil)
				}
			}
		}
	})
	defer reader.Wait()
	defer close(stop)

	added := filepath.Join(f.Dir, "added")
	var c operations.Change
	callAdminJSON(t, r, "POST", "drives/add?path="+url.QueryEscape(added), &c)
	if c.State != operations.StateActive {
		t.Fatalf("%+v", c)
	}
	s := waitForStatus(t, r, "the drive is listed", func(s operations.Status) bool { return len(s.Drives) == 4 })
	var leaving string
	for _, d := range s.Drives {
		if d.Path == f.Config.Data[1] {
			leaving = d.ID
		}
	}
	callAdminJSON(t, r, "POST", "drives/drain?drive="+leaving, &c)
	at := func(s operations.Status) (d operations.DriveStatus) {
		for _, d = range s.Drives {
			if d.ID == leaving {
				break
			}
		}
		return d
	}
	waitForStatus(t, r, "the drive is empty", func(s operations.Status) bool { return at(s).State == operations.StateRetired })
	callAdminJSON(t, r, "POST", "drives/remove?drive="+leaving, &c)
	if c.State != operations.StateRetired {
		t.Fatalf("%+v", c)
	}
	waitForStatus(t, r, "rebalancing is complete", func(s operations.Status) bool {
		return s.Redundancy.Full && s.Rebalance.Surveyed && s.Rebalance.LeftShards == 0 && at(s).Shards == 0
	})
	body := bytes.Repeat([]byte{7}, 50_000)
	r.Put(t, "after", body, nil)
	r.CheckObject(t, "after", body, nil)
}

// The status must report the missing drive, writes must avoid it, and shutdown must work normally.
func TestServerSurvivesDeletedDrive(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 2})
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	before, after := servertest.Payload(300_000), servertest.Payload(200_000)
	r.Put(t, "before", before, nil)
	gone := f.Config.Data[2]
	if err := os.RemoveAll(gone); err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, r, "the drive is offline", func(s operations.Status) bool {
		for _, d := range s.Drives {
			if d.Path == gone {
				return d.Out && strings.Contains(d.Reason, "drive files are missing")
			}
		}
		return false
	})
	r.Put(t, "after", after, nil)
	r.CheckObject(t, "before", before, nil)
	r.CheckObject(t, "after", after, nil)
	began := time.Now()
	if err := r.Stop(); err != nil {
		t.Error(err)
	}
	if took := time.Since(began); slowtest.EnforceLimits() && took > f.Config.DrainTimeout+server.ReplicaStopTimeout {
		t.Errorf("shutdown took %s", took)
	}
}
