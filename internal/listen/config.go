package listen

import (
	"cmp"
	"crypto/tls"
	"errors"
	"log/slog"
	"time"
)

// Default values for Config.
const (
	DefaultPeekTimeout = 10 * time.Second
	DefaultMaxPending  = 1024
	DefaultMaxConns    = 16384
	DefaultHoldTime    = 2 * time.Millisecond
)

// Config configures a Listener.
type Config struct {
	// TLS is the configuration for connections that start with a TLS handshake. If it is nil, such
	// connections are closed. The Listener uses a copy that requires TLS 1.2 or later, offers only
	// HTTP/1.1 and disables dynamic record sizing.
	TLS *tls.Config
	// PeekTimeout is how long a new connection may take to send its first byte.
	PeekTimeout time.Duration
	// MaxPending is the maximum number of connections that have not sent a byte yet. Each one needs
	// a goroutine (about 4 KiB).
	MaxPending int
	// MaxConns is the maximum number of open connections, including those that Accept has not
	// returned yet.
	MaxConns int
	// HoldTime is how long full TLS records may be buffered.
	HoldTime time.Duration
	// Logger, if not nil, receives a warning when connections are closed because of a limit. At
	// most one warning is logged per minute.
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.PeekTimeout < 0 || c.MaxPending < 0 || c.MaxConns < 0 || c.HoldTime < 0 {
		return errors.New("listen: limits must not be negative")
	}
	c.PeekTimeout = cmp.Or(c.PeekTimeout, DefaultPeekTimeout)
	c.MaxPending = cmp.Or(c.MaxPending, DefaultMaxPending)
	c.MaxConns = cmp.Or(c.MaxConns, DefaultMaxConns)
	c.HoldTime = cmp.Or(c.HoldTime, DefaultHoldTime)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.TLS != nil {
		c.TLS = c.TLS.Clone()
		c.TLS.MinVersion = max(c.TLS.MinVersion, tls.VersionTLS12)
		c.TLS.NextProtos = []string{"http/1.1"}
		c.TLS.DynamicRecordSizingDisabled = true
	}
	return nil
}
