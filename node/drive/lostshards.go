package drive

import (
	"errors"
	"fmt"
	"io/fs"

	"holdfast/internal/vfs"
	"holdfast/node/drive/log"
)

// If part of the shard log is lost, the drive cannot determine which shards were affected.
// Identifying them requires a scrub of all groups, which takes hours. The lost-shards file
// therefore records which losses still need a scrub.
//
// Open alone cannot provide this information. It detects most losses only once, because the index
// then advances past them. It detects a loss in the last segment on every start, even after a
// scrub.

// HasLostShards reports whether files or records of the shard log have been lost since the last
// call to ClearLostShards.
func (d *Drive) HasLostShards() bool { return d.lost.Load() }

// MarkLostShards durably records that the drive has lost an unknown set of shards.
func (d *Drive) MarkLostShards() error {
	d.lost.Store(true)
	return d.inOwnDirectory(func() error { return d.classifyError(d.writeFile(lostName, nil)) })
}

// ClearLostShards records that the lost shards have been identified. Call it once all groups have
// been scrubbed after the loss.
func (d *Drive) ClearLostShards() {
	d.lost.Store(false)
	if err := d.inOwnDirectory(func() error { return d.classifyError(d.writeFile(lostName, []byte(d.corruptEnd.String()))) }); err != nil {
		d.log.Warn("cannot record scrub completion; the scrub will run again after a restart", "error", err)
	}
}

// loadLossMarker reads the lost-shards file. If a scrub is still needed, it sets d.lost. Otherwise
// it returns the end of the last lost range that a scrub has covered.
func (d *Drive) loadLossMarker() (scrubbedUpTo log.Pos, err error) {
	text, err := vfs.ReadFile(d.cfg.FS, d.path(lostName), 64)
	if errors.Is(err, fs.ErrNotExist) {
		return scrubbedUpTo, nil
	}
	if err != nil && !IsDeviceError(err) { // an unreadable file counts as empty
		return scrubbedUpTo, fmt.Errorf("drive: read %s: %w", d.path(lostName), err)
	}
	if _, err := fmt.Sscanf(string(text), "%d:%d", &scrubbedUpTo.Segment, &scrubbedUpTo.Offset); err != nil {
		d.lost.Store(true)
		return log.Pos{}, nil //nolint:nilerr // it is empty
	}
	return scrubbedUpTo, nil
}

// recordShardLoss records on disk that Open detected lost shards. It takes the drive offline if the
// write fails.
func (d *Drive) recordShardLoss() {
	d.shardLogCorrupt.Store(true)
	if d.lost.Swap(true) {
		return
	}
	if err := d.writeFile(lostName, nil); err != nil {
		d.Fail(fmt.Errorf("drive: record shard loss: %w", err))
	}
}
