package audit

import (
	"cmp"
	"log/slog"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

const (
	// fileBytes is the default size at which a file is rotated. A smaller size is used if
	// Config.TotalBytes cannot hold minFiles files of this size.
	fileBytes = 64 << 20
	// minFiles is the minimum number of files that a log is divided into. A log needs several files
	// because space is freed by deleting whole files.
	minFiles = 16
	// maxQueue is the maximum number of bytes that are queued in memory while the disk is slow.
	// Unprotected lines (see Entry.isProtected) may use at most half of the queue.
	maxQueue = 16 << 20
	// flushDelay is how long asynchronous lines may be buffered in memory.
	flushDelay = 100 * time.Millisecond
	// syncInterval is how often the file is synced. A power failure can lose the lines written
	// since the last sync.
	syncInterval = time.Second
	// writeTimeout is the maximum time that RecordChange waits for its line to be written.
	writeTimeout = 2 * time.Second
	// retryDelay is the delay after a failed write.
	retryDelay = time.Second
)

// Config configures a Log.
type Config struct {
	// Dir is the log directory, which is created if necessary. Required.
	Dir string
	// Node and Deployment are included in every line. Node is required.
	Node, Deployment string
	// TotalBytes limits the size of all files, including the archive. The default is 1 GiB.
	TotalBytes int64
	// MinCoverage is the minimum period of history that the log should retain. The server exports
	// this value as a metric, for use in alerts.
	MinCoverage time.Duration
	// Required makes logging mandatory for mutating requests. If it is set, such requests are
	// rejected while the log cannot be written, and their lines are synced before the response is
	// sent.
	Required bool
	// Targets lists event targets that also receive every line. The server sends the lines with
	// Ship.
	Targets []string
	// Now returns the current time. The default is time.Now.
	Now    func() time.Time
	Logger *slog.Logger

	fileBytes int64 // defaults to the constant fileBytes; smaller in tests
	maxQueue  int
	stateFS   vfs.FS // holds the small JSON files; the default is vfs.OS
}

func (c *Config) validate() error {
	if err := kind.Require("audit", c, "Dir", "Node"); err != nil {
		return err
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
