package server

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"holdfast/cluster"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/node"
)

const (
	// restoreCheckTimeout is how long startup waits for mismatched start tokens to agree before it
	// fails. A mismatch can be temporary: after recovery with the revive command, a node may be
	// able to join before the tokens have been reset.
	restoreCheckTimeout = 15 * time.Second
	// recordStartDelay is how long a node waits after startup before it records its start tokens in
	// the system group. Some disks ignore sync requests, so the delay must be long enough for such
	// a disk to flush its write cache.
	recordStartDelay = 30 * time.Second
	// recordStartRetryInterval is the time between attempts to record the start tokens.
	recordStartRetryInterval = 10 * time.Second
)

// newRestoreGuard creates a RestoreGuard, which detects whether the data directories and the
// metadata were restored from different backups.
func (s *server) newRestoreGuard(members *cluster.Membership) *cluster.RestoreGuard {
	return &cluster.RestoreGuard{Metadata: members.Metadata, FS: vfs.OS{}, Rand: rand.Reader, Logger: s.cfg.Logger, GracePeriod: restoreCheckTimeout}
}

// newRestoreCheck returns a startup step that fails if the drives and the metadata were restored
// from different backups.
func (s *server) newRestoreCheck(guard *cluster.RestoreGuard, members *cluster.Membership) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			var drives []node.Status
			for _, d := range members.Drives.All() {
				drives = append(drives, d.Status())
			}
			err := guard.Verify(ctx, drives)
			var mixed *cluster.MixedBackupsError
			// Retry here only on a standalone server. On a cluster node, the caller retries.
			if s.network != nil || !errors.As(err, &mixed) || !kind.Is(err, kind.Unavailable) {
				return err
			}
			if wait.Sleep(ctx, startupRetryInterval) != nil {
				return ctx.Err()
			}
		}
	}
}

// newTokenRecordingJob returns a background job that records this node's new start tokens in the
// system group.
func newTokenRecordingJob(guard *cluster.RestoreGuard) func(context.Context) {
	return func(ctx context.Context) {
		for pause := recordStartDelay; wait.Sleep(ctx, pause) == nil && guard.RecordTokens(ctx) != nil; {
			pause = recordStartRetryInterval
		}
	}
}
