package server

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

// The repair of a corrupt drive waits for offline drives that may return, but not for drives that
// are permanently lost.
func TestRepairDoesNotWaitForLostDrives(t *testing.T) {
	var v cluster.View
	var all []node.Status
	for i, state := range []metapb.Drive_State{metapb.Drive_ACTIVE, metapb.Drive_GONE, metapb.Drive_RETIRED} {
		v.Drives = append(v.Drives, cluster.DriveView{ID: id.Drive{byte(i)}, State: state})
		all = append(all, node.Status{ID: id.Drive{byte(i)}, Out: true})
	}
	if got := withoutLostDrives(slices.Clone(all), &v); !slices.Equal(got, all[:1]) {
		t.Errorf("remaining drives: %v", got)
	}
}

// If the disk fills up between opening the database and the Raft log, the drive can neither start
// nor close. Its lock must not prevent a later attempt from opening it.
func TestReopenAfterFailedCloseOnFullDisk(t *testing.T) {
	s, _ := openSingleDriveStorage(t)
	var room, tight atomic.Bool // if tight is set, the disk fills up when the Raft log is opened
	s.cfg.Drive.FS = vfs.NewFaulty(vfs.OS{}, func(c vfs.Call) vfs.Fault {
		switch {
		case c.Op == vfs.OpSpace && !room.Load():
			return vfs.Fault{Space: &vfs.Space{Total: 1 << 40}}
		case tight.Load() && strings.Contains(c.Path, "/raft"):
			room.Store(false)
			return vfs.Fault{Err: syscall.ENOSPC}
		}
		return vfs.Fault{}
	})
	open := func(how string, try func() (*drive.Drive, error)) *drive.Drive {
		room.Store(true)
		tight.Store(true)
		for range 2 {
			if _, err := try(); !kind.Is(err, kind.Full) {
				t.Errorf("%s on a full disk: %v", how, err)
			}
		}
		tight.Store(false)
		room.Store(true)
		d, err := try()
		if err != nil {
			t.Fatalf("%s with free space: %v", how, err)
		}
		return d
	}
	path := filepath.Join(t.TempDir(), "added")
	d := open("add", func() (*drive.Drive, error) { return s.attachDrive(t.Context(), path) })
	if err := errors.Join(s.Release(d.ID()), d.Close()); err != nil {
		t.Fatal(err)
	}
	open("reopen", func() (*drive.Drive, error) { return s.Reopen(t.Context(), d, nil) })
}
