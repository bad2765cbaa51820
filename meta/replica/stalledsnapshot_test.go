package replica_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/meta/replica"
)

// A snapshot stalls if the sender's disk hangs. Removing the receiving drive must not wait for the
// sender, and nothing may be written to that drive afterward.
func TestStalledSnapshotDoesNotBlockReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := testDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(3, drives)
		h := mustOpen(t, cfg)
		defer mustClose(t, h)
		head := replica.SnapshotHeader{Group: 1, From: drives[0].ID, To: drives[1].ID, Message: &pb.Message{Type: pb.MsgSnap.Enum()}}
		resume, received, removed := make(chan struct{}), make(chan error, 1), make(chan error, 1)
		go func() {
			received <- h.ReceiveSnapshot(t.Context(), head, func() ([]byte, error) {
				<-resume
				return []byte{1, 0, 0, 0, 1, 0, 0, 0, 'k', 'v'}, nil
			})
		}()
		synctest.Wait()
		go func() { removed <- h.RemoveDrive(head.To) }()
		select {
		case err := <-removed:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			t.Error("the removal of the receiver waits for the sender")
		}
		close(resume)
		if err := <-received; !errors.Is(err, replica.ErrClosed) {
			t.Errorf("a chunk for a drive that was removed: %v, want %v", err, replica.ErrClosed)
		}
	})
}
