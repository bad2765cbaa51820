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

// A disk that hangs answers nobody, and a process that ends need not wait for it: whatever was acknowledged is in the logs, and
// the next start replays them.
const (
	// replicasLimit bounds the stop of the group replicas, and before it that of a drive's repair.
	replicasLimit = 5 * time.Second
	// drivesLimit bounds the closing of all drives, which write their databases' memory out. On a busy machine that takes more than
	// ten seconds, and the next start would have to replay their logs.
	drivesLimit = 20 * time.Second
)

// within reports whether do ended in time. Where it did not, it goes on.
func within(limit time.Duration, do func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

// closeShards waits a little for what drives still hold of requests that have ended. A disk that hangs keeps it for ever, and then
// the orphan sweep finds what came of it.
func closeShards(f io.Closer, logger *slog.Logger) error {
	closed := make(chan error, 1)
	if !within(replicasLimit, func() { closed <- f.Close() }) {
		logger.Warn("a drive does not finish its requests; stopping without it", "after", replicasLimit.String())
		return nil
	}
	return <-closed
}

// close stops the replicas, then the drives under them. It takes bounded time, whatever a drive does. Work that it did not wait
// for may go on later, and still finds the host, which refuses it.
func (s *storage) close() error {
	if !within(replicasLimit, s.opener.Stop) {
		s.cfg.Logger.Warn("the repair of a drive does not finish; stopping without it", "after", replicasLimit.String())
	}
	var stuck []id.Drive
	var err error
	if s.host != nil {
		ctx, cancel := context.WithTimeout(context.Background(), replicasLimit)
		defer cancel()
		stuck, err = s.host.Stop(ctx)
	}
	for _, d := range stuck { // it stays open, because its replicas still use it
		s.cfg.Logger.Warn("the metadata replicas of a drive did not stop in time; the next start recovers them from its logs",
			"drive", d, "after", replicasLimit.String())
	}
	return errors.Join(err, s.closeDrives(drivesLimit, stuck...))
}

// closeDrives closes the drives in parallel, because each may have a table to write. It skips those in but, and leaves a drive that is
// out or hangs as it is.
func (s *storage) closeDrives(limit time.Duration, but ...id.Drive) error {
	s.mu.Lock()
	drives := slices.DeleteFunc(slices.Clone(s.drives), func(d *drive.Drive) bool { return slices.Contains(but, d.ID()) })
	s.drives = nil
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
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
				errs[i] = fmt.Errorf("it did not close within %s", limit)
			}
			s.cfg.Logger.Warn("a drive was not closed cleanly; the next start recovers it from its logs", "drive", d.ID(), "reason", errs[i])
			errs[i] = nil
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
