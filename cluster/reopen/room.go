package reopen

import (
	"context"

	"holdfast/internal/kind"
	"holdfast/node/drive"
)

// OpenWhenRoom opens a drive that had no room at the start, as soon as there is, and puts it into service. It does not block.
func (o *Opener) OpenWhenRoom(cfg drive.Config, open func(context.Context) (*drive.Drive, error)) {
	o.work.Go(func() {
		for {
			var d *drive.Drive
			err := drive.AwaitRoom(o.life, cfg)
			if err == nil {
				d, err = open(o.life)
			}
			switch {
			case err == nil:
				o.cfg.Serve(d)
				o.cfg.Logger.Info("a drive serves now: its file system has room again", "drive", d.ID(), "path", cfg.Path)
			case kind.Is(err, kind.Full):
				continue
			case o.life.Err() == nil:
				o.cfg.Logger.Error("a drive whose file system was full does not open: check the drive, then restart the server", "path", cfg.Path, "error", err)
			}
			return
		}
	})
}
