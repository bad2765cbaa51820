package reopen

import (
	"context"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/node/drive"
)

// maxStartupBackoff is the maximum delay between attempts to open a drive that is not damaged. It
// is short, because such an attempt is cheap, and the disk may be mounted at any moment.
const maxStartupBackoff = 5 * time.Second

// OpenInBackground opens a drive that was not available at startup. It returns immediately. A
// goroutine calls open, which puts the drive into service, until it succeeds or fails permanently.
// For the suspect argument, see drive.Config.Suspect.
func (o *Opener) OpenInBackground(cfg drive.Config, open func(ctx context.Context, suspect error) (*drive.Drive, error)) {
	o.wg.Go(func() {
		var suspect error
		for failures := 1; o.ctx.Err() == nil; failures++ {
			d, err := open(o.ctx, suspect)
			limit := maxStartupBackoff
			switch {
			case err == nil:
				o.endApproval(cfg.Path)
				o.cfg.Logger.Info("a drive that was missing at startup is now in service", "drive", d.ID(), "path", cfg.Path)
				return
			case o.ctx.Err() != nil:
			case IsPermanent(err):
				o.cfg.Logger.Error("cannot open a drive, and will not retry; see `holdfast admin status`", "path", cfg.Path, "error", err)
				return
			case kind.Is(err, kind.Full) && drive.WaitForSpace(o.ctx, cfg) == nil:
				continue
			case drive.SuggestsDamage(err):
				suspect, limit = err, maxBackoff
			}
			_ = o.backOff(o.ctx, cfg.Path, wait.Backoff(failures, minBackoff, limit)) // the loop checks the context
		}
	})
}
