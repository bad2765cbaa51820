package server

import (
	"context"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/node/drive"
)

// awaitFirstDrive retries the drives that are full or failed with a transient error until at least
// one drive is open. A server without drives is useless, and exiting would only cause a restart
// loop. The remaining retryable drives are opened later, in the background.
func (s *storage) awaitFirstDrive(ctx context.Context, configs []drive.Config, drives []*drive.Drive, errs []error) error {
	var pending []int
	opened := false
	for i, err := range errs {
		opened = opened || err == nil
		if configs[i].Path == "" || !isRetryable(err) { // drives without a path are handled by awaitMounts
			continue
		}
		pending = append(pending, i)
		if kind.Is(err, kind.Full) {
			s.cfg.Logger.Error("cannot open a drive, because its file system is full; waiting for free space", "path", configs[i].Path, "error", err)
		} else {
			s.cfg.Logger.Error("cannot open a drive because of a transient error; retrying", "path", configs[i].Path, "error", err)
		}
	}
	for !opened && len(pending) > 0 {
		if err := wait.Sleep(ctx, openRetryInterval); err != nil {
			return err
		}
		for _, i := range pending {
			if kind.Is(drive.CheckSpace(configs[i]), kind.Full) {
				continue
			}
			drives[i], errs[i] = drive.Open(ctx, configs[i])
			if opened = opened || errs[i] == nil; !isRetryable(errs[i]) && !opened {
				return nil // a permanent error, which checkOpenErrors handles
			}
		}
	}
	for _, i := range pending {
		if errs[i] != nil {
			s.retryPaths = append(s.retryPaths, configs[i].Path)
		}
	}
	return nil
}

// isRetryable reports whether a drive that failed to open with err can be retried without a
// restart.
func isRetryable(err error) bool { return kind.Is(err, kind.Full) || drive.IsTemporary(err) }

// openRetryInterval is how often a server without any open drive retries.
const openRetryInterval = time.Second
