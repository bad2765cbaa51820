package audit

import (
	"cmp"
	"errors"
	"log/slog"
	"time"

	"holdfast/internal/vfs"
)

const (
	// fileBytes is the size at which a new file begins.
	fileBytes = 64 << 20
	// maxQueue bounds the lines in memory, in bytes, which wait for a slow disk.
	maxQueue = 16 << 20
	// flushAfter is how long lines may be in memory for which nobody waits.
	flushAfter = 100 * time.Millisecond
	// syncEvery is how often lines are made durable for which nobody waits: so much a power cut may take.
	syncEvery = time.Second
	// patience is how long the answer to a change waits for its line.
	patience = 2 * time.Second
	// retryAfter is the pause after a write that failed.
	retryAfter = time.Second
)

// Config is what a Log is made of.
type Config struct {
	// Dir has the files. It is made if it is not there. Required.
	Dir string
	// Node and Deployment are in each line. Node is required.
	Node, Deployment string
	// TotalBytes is the room of all files, after which the oldest are deleted. Default 1 GiB, at least 2 files.
	TotalBytes int64
	// Required: changes are refused while the log cannot be written, and their lines are durable before they are answered.
	Required bool
	// Targets are receivers of events that get all lines, too; the server sends them by Ship.
	Targets []string
	// Now is time.Now but in tests.
	Now    func() time.Time
	Logger *slog.Logger

	fileBytes int64 // default fileBytes; tests have less
	maxQueue  int
	stateFS   vfs.FS // holds the small JSON files; the default is vfs.OS
}

func (c *Config) validate() error {
	if c.Dir == "" || c.Node == "" {
		return errors.New("audit: Config needs Dir and Node")
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.stateFS == nil {
		c.stateFS = vfs.OS{}
	}
	c.fileBytes, c.maxQueue = cmp.Or(c.fileBytes, fileBytes), cmp.Or(c.maxQueue, maxQueue)
	c.TotalBytes = max(cmp.Or(c.TotalBytes, 1<<30), 2*c.fileBytes)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}
