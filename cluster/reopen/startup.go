package reopen

import (
	"context"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/node/drive"
)

// OpenInBackground opens a drive that failed to open at startup, either because the drive was full
// or because of a transient error. It returns immediately. A goroutine waits for free space,
// retries after transient errors, and then puts the drive into service.
func (o *Opener) OpenInBackground(cfg drive.Config, open func(context.Context) (*drive.Drive, error)) {
	o.wg.Go(func() {
		for failures := 0; ; {
			var d *drive.Drive
			err := drive.WaitForSpace(o.ctx, cfg)
			if err == nil {
				d, err = open(o.ctx)
			}
			switch {
			case err == nil:
				o.cfg.Serve(d)
				o.cfg.Logger.Info("drive that failed at startup is now online", "drive", d.ID(), "path", cfg.Path)
			case kind.Is(err, kind.Full):
				continue
			case drive.IsTemporary(err):
				failures++
				if wait.Sleep(o.ctx, wait.Backoff(failures, minBackoff, maxBackoff)) == nil {
					continue
				}
			case o.ctx.Err() == nil:
				o.cfg.Logger.Error("cannot open a drive; check the drive, then restart the server", "path", cfg.Path, "error", err)
			}
			return
		}
	})
}
