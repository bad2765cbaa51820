package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/node/drive"
)

// Shutdown timeouts. It is safe to stop waiting for a hung disk, because every acknowledged write
// is in the logs, and the logs are replayed at the next start.
const (
	// replicaStopTimeout is how long shutdown waits for the metadata replicas to stop. Before that,
	// shutdown waits up to the same time for any drive repair to stop.
	replicaStopTimeout = 5 * time.Second
	// driveCloseTimeout is how long shutdown waits for all drives to flush their memtables and
	// close. Flushing can take more than ten seconds on a busy machine. A drive that does not
	// finish in time must replay its logs at the next start.
	driveCloseTimeout = 20 * time.Second
)

// runWithTimeout calls fn and reports whether it returned within timeout. After a timeout, fn keeps
// running in the background.
func runWithTimeout(timeout time.Duration, fn func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		fn()
	}()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

// closeShards closes the shard reader and writer. It waits briefly for drive operations that are
// still running after their requests have finished. If a disk hangs, closeShards abandons those
// operations. Any shards that they wrote are removed later by the orphan sweep.
func closeShards(shards io.Closer, logger *slog.Logger) error {
	closed := make(chan error, 1)
	if !runWithTimeout(replicaStopTimeout, func() { closed <- shards.Close() }) {
		logger.Warn("timed out waiting for drive requests to finish; continuing shutdown", "after", replicaStopTimeout.String())
		return nil
	}
	return <-closed
}

// close stops the replicas and then closes the drives. It uses timeouts, so it returns even if a
// drive hangs. It does not set s.host to nil, because abandoned operations may resume later and use
// the host. The stopped host rejects their calls.
func (s *storage) close() error {
	if !runWithTimeout(replicaStopTimeout, s.opener.Stop) {
		s.cfg.Logger.Warn("timed out waiting for a drive repair to stop; continuing shutdown", "after", replicaStopTimeout.String())
	}
	var stuck []id.Drive
	var err error
	if s.host != nil {
		ctx, cancel := context.WithTimeout(context.Background(), replicaStopTimeout)
		defer cancel()
		stuck, err = s.host.Stop(ctx)
	}
	for _, d := range stuck { // these drives stay open because their replicas still use them
		s.cfg.Logger.Warn("timed out stopping a drive's metadata replicas; recovery will run at the next start",
			"drive", d, "after", replicaStopTimeout.String())
	}
	return errors.Join(err, s.closeDrives(driveCloseTimeout, stuck...))
}

// closeDrives closes all drives except those in skip. It closes them in parallel, because each may
// have to flush a memtable. A drive that had already failed or does not close in time causes a
// warning in the log, not an error.
func (s *storage) closeDrives(timeout time.Duration, skip ...id.Drive) error {
	s.mu.Lock()
	drives := slices.DeleteFunc(slices.Clone(s.drives), func(d *drive.Drive) bool { return slices.Contains(skip, d.ID()) })
	s.drives = nil
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	errs := make([]error, len(drives))
	var wg sync.WaitGroup
	for i, d := range drives {
		wg.Go(func() {
			closed := make(chan error, 1)
			go func() { closed <- d.Close() }()
			select {
			case errs[i] = <-closed:
				if errs[i] == nil || d.Failed() == nil {
					return
				}
			case <-ctx.Done():
				errs[i] = fmt.Errorf("close timed out after %s", timeout)
			}
			s.cfg.Logger.Warn("cannot close a drive cleanly; log recovery will run at the next start", "drive", d.ID(), "reason", errs[i])
			errs[i] = nil
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
