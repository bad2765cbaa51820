package drive

import (
	"errors"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node/drive/blob"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
)

// classifyError assigns a kind to an error returned by one of the drive's components. For a failed
// sync, or a device error other than a bad sector, it also takes the drive offline.
func (d *Drive) classifyError(err error) error {
	if err == nil || kind.Of(err) != kind.Unknown {
		return err
	}
	var syncErr *blob.SyncError
	switch {
	case d.isBadSector(err): // not kind.Corrupt, which would allow the caller to discard the data
		return kind.Wrap(kind.Unavailable, err, "drive %s", d.ID())
	case errors.As(err, &syncErr) || IsDeviceError(err):
		d.Fail(err)
		return kind.Wrap(kind.Unavailable, err, "drive %s is offline", d.ID())
	case errors.Is(err, shard.ErrCorrupt) || errors.Is(err, log.ErrCorrupt):
		return kind.Wrap(kind.Corrupt, err, "drive %s", d.ID())
	case vfs.IsFull(err):
		d.space.invalidate()
		return kind.Wrap(kind.Full, err, "drive %s is full", d.ID())
	}
	return kind.Wrap(kind.Unavailable, err, "drive %s", d.ID())
}
