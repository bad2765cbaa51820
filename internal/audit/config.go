package audit

import (
	"cmp"
	"errors"
	"log/slog"
	"time"

	"holdfast/internal/vfs"
)

const (
	// fileBytes is the size at which a new file begins, unless the log is too small for minFiles of them.
	fileBytes = 64 << 20
	// minFiles is the least number of files that a log is divided into, since space is freed by file.
	minFiles = 16
	// maxQueue bounds the lines in memory, in bytes, which wait for a slow disk. Unprotected lines get half.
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
	// TotalBytes limits the size of all files, including the archive. The default is 1 GiB.
	TotalBytes int64
	// MinCoverage is the time that the log should cover. The server exports it for alerts.
	MinCoverage time.Duration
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
	c.TotalBytes, c.maxQueue = cmp.Or(c.TotalBytes, 1<<30), cmp.Or(c.maxQueue, maxQueue)
	c.fileBytes = cmp.Or(c.fileBytes, min(fileBytes, c.TotalBytes/minFiles))
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}
