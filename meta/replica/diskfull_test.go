package replica_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/meta/raftstate"
	"holdfast/meta/replica"
)

// diskFullKV is a KV that takes its drive offline if a transaction commits while the file system is
// full.
type diskFullKV struct {
	raftstate.KV
	full *atomic.Bool
	fail func(error)
}

func (k diskFullKV) Begin(write bool) raftstate.Txn { return diskFullTxn{k.KV.Begin(write), k} }

type diskFullTxn struct {
	raftstate.Txn
	kv diskFullKV
}

func (t diskFullTxn) Commit() error {
	if !t.kv.full.Load() {
		return t.Txn.Commit()
	}
	err := kind.New(kind.Full, "not enough space for tables")
	t.kv.fail(err)
	return err
}

// All file systems are briefly full while a new cluster, whose state has never been flushed,
// recovers its replicas from their logs.
func TestStartOnFullDiskLosesNoReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives, full := testDrives(3), &atomic.Bool{}
		config := func() replica.Config {
			cfg := testConfig(t, 2, drives...)
			for i, d := range drives {
				cfg.Drives[i].KV = diskFullKV{cfg.Drives[i].KV, full, d.Fail}
			}
			return cfg
		}
		cfg := config()
		cfg.Bootstrap = newBootstrap(3, drives)
		h := mustOpen(t, cfg)
		for g := range uint32(3) {
			mustPut(t, h, g, "k", fmt.Sprint("v", g))
		}
		simulatePowerLoss(h, drives...)

		full.Store(true)
		h, err := replica.Open(t.Context(), config())
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		for _, d := range drives {
			if !kind.Is(d.Failed(), kind.Full) {
				t.Errorf("drive %s did not fail with a disk-full error: %v", d.ID, d.Failed())
			}
		}
		full.Store(false)
		reopenFailedDrive(t, h, drives[0], config())
		simulatePowerLoss(h, drives...)

		h = mustOpen(t, config())
		for g := range uint32(3) {
			if got := mustGet(t, h, g, "k"); got != fmt.Sprint("v", g) {
				t.Errorf("group %d: read %q", g, got)
			}
		}
		mustClose(t, h)
	})
}

// reopenFailedDrive reopens an offline drive, as package reopen does once there is free space.
func reopenFailedDrive(t *testing.T, h *replica.Host, d *replicatest.Drive, cfg replica.Config) {
	t.Helper()
	if err := h.RemoveDrive(d.ID); err != nil {
		t.Fatal(err)
	}
	d.Restart()
	if err := h.AddDrive(t.Context(), cfg.Drives[0]); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	for _, g := range h.Status(t.Context()).Groups {
		if len(g.Replicas) != 1 || g.Replicas[0].Failed != "" {
			t.Errorf("group %d did not recover its replica: %+v", g.Group, g.Replicas)
		}
	}
}
