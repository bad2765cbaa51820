package server

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"holdfast/cluster"
	"holdfast/internal/beat"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node"
)

const (
	// restoreCheckTimeout is how long a token mismatch is retried before it becomes fatal. Revived
	// metadata may accept a node before it has reset the start tokens.
	forgivenIn = 15 * time.Second
	// recordStartDelay is how long a node runs before it records its start in the system group. It
	// must exceed the time for which a disk that ignores sync requests can cache a write.
	startLasts = 30 * time.Second
	// recordStartRetryInterval is the time between attempts to record the start.
	noteAgain = 10 * time.Second
)

// newRestoreGuard creates the checker that detects data directories restored from a different
// backup than the metadata.
func (s *server) copies(members *cluster.Membership) *cluster.Copies {
	return &cluster.Copies{Metadata: members.Metadata, FS: vfs.OS{}, Rand: rand.Reader, Logger: s.cfg.Logger, Patience: forgivenIn}
}

// restoreCheck returns a startup step that fails if the drives and the metadata were restored from
// different backups.
func (s *server) compareCopies(c *cluster.Copies, members *cluster.Membership) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			var drives []node.Status
			for _, d := range members.Drives.All() {
				drives = append(drives, d.Status())
			}
			err := c.Compare(ctx, drives)
			var mixed *cluster.ErrMixedCopies
			// on a cluster node, the caller retries
			if s.network != nil || !errors.As(err, &mixed) || !kind.Is(err, kind.Unavailable) {
				return err
			}
			if beat.Pause(ctx, waitPause) != nil {
				return ctx.Err()
			}
		}
	}
}

// recordStartJob returns a background job that records this start in the system group.
func noteStart(c *cluster.Copies) func(context.Context) {
	return func(ctx context.Context) {
		for pause := startLasts; beat.Pause(ctx, pause) == nil && c.Note(ctx) != nil; {
			pause = noteAgain
		}
	}
}
