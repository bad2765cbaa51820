package server

import (
	"context"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/node/drive"
)

// awaitFirstDrive waits until at least one drive is open. It keeps retrying the drives that were
// full or had a transient error. The server cannot work without a drive, but exiting would only
// cause a restart loop. Once a drive is open, the remaining drives are retried in the background.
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
			s.cfg.Logger.Error("cannot open a drive: file system is full; waiting for free space", "path", configs[i].Path, "error", err)
		} else {
			s.cfg.Logger.Error("cannot open a drive because of a transient error; will retry", "path", configs[i].Path, "error", err)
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

// isRetryable reports whether the server can try again to open a drive after the given error,
// without being restarted.
func isRetryable(err error) bool { return kind.Is(err, kind.Full) || drive.IsTemporary(err) }

// openRetryInterval is the time between attempts to open the drives while none of them is open.
const openRetryInterval = time.Second
