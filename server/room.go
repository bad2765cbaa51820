package server

import (
	"context"
	"time"

	"holdfast/internal/beat"
	"holdfast/internal/kind"
	"holdfast/node/drive"
)

// awaitRoom waits, where no drive opened and some only for want of room, until one of these has it: a server without any
// drive is of no use, and one that ends is started again at once, to no avail. Where others opened, those without room are
// taken in later.
func (s *storage) awaitRoom(ctx context.Context, configs []drive.Config, drives []*drive.Drive, errs []error) error {
	var full []int
	opened := false
	for i, err := range errs {
		opened = opened || err == nil
		if kind.Is(err, kind.Full) {
			full = append(full, i)
			s.cfg.Logger.Error("cannot open a drive, because its file system is full; waiting for free space", "path", configs[i].Path, "error", err)
		}
	}
	for !opened && len(full) > 0 {
		if err := beat.Pause(ctx, roomPoll); err != nil {
			return err
		}
		for _, i := range full {
			if kind.Is(drive.Room(configs[i]), kind.Full) {
				continue
			}
			drives[i], errs[i] = drive.Open(ctx, configs[i])
			if opened = opened || errs[i] == nil; !kind.Is(errs[i], kind.Full) && !opened {
				return nil // something else is wrong with it, which judge decides
			}
		}
	}
	for _, i := range full {
		if errs[i] != nil {
			s.late = append(s.late, configs[i].Path)
		}
	}
	return nil
}

// roomPoll is how often a server that has no drive looks for room.
const roomPoll = time.Second
