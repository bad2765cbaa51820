package client

import (
	"errors"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
)

// Config identifies a remote drive and sets the timeouts and concurrency limits for calls to it.
type Config struct {
	// Pool provides the connections. Address is the host:port of the drive's node.
	Pool    *rpc.Pool
	Address string
	Drive   id.Drive

	// BlockTimeout is the timeout for reading or writing one block. The default is 5s.
	BlockTimeout time.Duration
	// CallTimeout is the timeout for Commit, Stat, and each page of Delete and List. The default is
	// 6s. This gives a healthy disk time to sync, but ensures that a request waits for less than
	// 10s.
	CallTimeout time.Duration
	// VerifyTimeout is the timeout for verifying an entire shard. The default is 10 minutes.
	VerifyTimeout time.Duration
	// MaxReads and MaxWrites limit the number of block reads and writes in flight. Further calls
	// wait, which bounds memory use on both sides when the drive or its node is slow. The defaults
	// are 64 and 32. Background work is counted separately.
	MaxReads, MaxWrites int
}

func (c *Config) validate() error {
	if err := kind.Require("client", c, "Pool", "Address", "Drive"); err != nil {
		return err
	}
	for _, d := range []struct {
		field *time.Duration
		value time.Duration
	}{{&c.BlockTimeout, 5 * time.Second}, {&c.CallTimeout, 6 * time.Second}, {&c.VerifyTimeout, 10 * time.Minute}} {
		if *d.field == 0 {
			*d.field = d.value
		}
	}
	if c.MaxReads == 0 {
		c.MaxReads = 64
	}
	if c.MaxWrites == 0 {
		c.MaxWrites = 32
	}
	if c.BlockTimeout < 0 || c.CallTimeout < 0 || c.VerifyTimeout < 0 || c.MaxReads < 1 || c.MaxWrites < 1 {
		return errors.New("client: timeouts and limits in Config must not be negative")
	}
	return nil
}
