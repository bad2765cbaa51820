package audit

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"holdfast/internal/vfs"
)

const (
	checkpointFile = "checkpoint.json"
	// maxStateBytes is the maximum size of a file that loadState reads.
	maxStateBytes = 4 << 10
)

// loadState decodes the named JSON file in the log directory into v. A missing file is not an
// error.
func (c *Config) loadState(name string, v any) error {
	text, err := vfs.ReadFile(c.stateFS, filepath.Join(c.Dir, name), maxStateBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

// saveState atomically and durably replaces the named file in the log directory with the JSON
// encoding of v.
func (c *Config) saveState(name string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(c.stateFS, c.Dir, name, text)
}

// loadCheckpoint returns the trailer that was saved when the log was last started or stopped. It
// returns the zero trailer if there is no checkpoint.
func (w *writer) loadCheckpoint() trailer {
	var saved trailer
	if err := w.cfg.loadState(checkpointFile, &saved); err != nil {
		w.cfg.Logger.Warn("ignoring unreadable audit log checkpoint", "directory", w.cfg.Dir, "error", err)
		return trailer{}
	}
	return saved
}

// saveCheckpoint saves the current end of the hash chain. This lets the log continue the chain
// after a restart, even if the newest file has been truncated or moved. Errors are logged but not
// returned, because the checkpoint is only a fallback.
func (w *writer) saveCheckpoint(event string) {
	err := w.file.Sync() // the checkpoint must never be ahead of the durable lines
	if err == nil {
		err = w.cfg.saveState(checkpointFile, trailer{Event: event, LogID: w.id, Seq: w.seq, ChainSum: w.chain})
	}
	if err != nil {
		w.cfg.Logger.Warn("cannot save audit log checkpoint", "directory", w.cfg.Dir, "error", err)
	}
}
