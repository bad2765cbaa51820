package drive

import (
	"context"
	"fmt"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
)

const (
	// startFileName is the name of the file that holds the tokens of package restoreguard.
	startFileName     = "start.json"
	maxStartFileBytes = 4 << 10
)

// ReadStartFile returns the content of the start file, which is empty if the file is missing or
// permanently unreadable.
func (d *Drive) ReadStartFile() (content []byte, err error) {
	err = d.inOwnDirectory(func() (err error) {
		if content, err = vfs.ReadFile(d.cfg.FS, d.path(startFileName), maxStartFileBytes); isTransientError(err) {
			return fmt.Errorf("drive: read %s: %w", d.path(startFileName), err)
		}
		return nil
	})
	return content, err
}

// WriteStartFile atomically and durably replaces the start file.
func (d *Drive) WriteStartFile(content []byte) error {
	return d.inOwnDirectory(func() error { return d.writeFile(startFileName, content) })
}

// ObserveCommits sets a function that is called after each new shard has become durable, and before
// its Commit returns.
// If the function returns an error, the commit fails.
func (d *Drive) ObserveCommits(observe func(context.Context, id.Data) error) {
	d.onCommit.Store(&observe)
}

// inOwnDirectory calls op unless the drive is offline or its path now refers to another directory.
func (d *Drive) inOwnDirectory(op func() error) error {
	if err := d.beginOp(); err != nil {
		return err
	}
	defer d.endOp()
	if err := d.checkDirIdentity(); err != nil {
		return err
	}
	return op()
}
