package reopen

import (
	"context"
	"errors"

	"holdfast/internal/kind"
	"holdfast/node/drive"
)

// lacksRoom reports whether a drive did not open because its file system is full, and may be tried again.
func lacksRoom(err error) bool { return kind.Is(err, kind.Full) && !errors.Is(err, drive.ErrStuck) }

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
			case lacksRoom(err):
				continue
			case o.life.Err() == nil:
				o.cfg.Logger.Error("a drive whose file system was full does not open: check the drive, then restart the server", "path", cfg.Path, "error", err)
			}
			return
		}
	})
}
