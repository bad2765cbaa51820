package reopen

import (
	"context"
	"log/slog"

	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/node/drive"
)

// Drives are the open drives of this node, with the metadata replicas on them.
type Drives interface {
	// Find returns a drive, or nil if this node has not got it open.
	Find(d id.Drive) *drive.Drive
	// Release takes a drive and its replicas out of service. It returns replica.ErrClosed if the server is stopping.
	Release(d id.Drive) error
	// Reopen opens a drive that was released and closed, in the place of the old one, and starts replicas on it.
	Reopen(ctx context.Context, old *drive.Drive) (*drive.Drive, error)
}

// Groups are the metadata groups; *replica.Host has them.
type Groups interface {
	// Spare returns why a group needs its replica on a drive; nil if it does not.
	Spare(ctx context.Context, group uint32, d id.Drive) error
}

// Config is what an Opener works on. All fields are required.
type Config struct {
	Drives Drives
	Groups Groups
	// Fleet returns the state of all drives of the cluster, as far as this node knows, but for those that were given up.
	Fleet func() []node.Status
	// Serve puts an open drive into service, in place of the one with its ID.
	Serve func(*drive.Drive)
	// Logger takes what operators should know: each repair, its cause, and what it waits for.
	Logger *slog.Logger
}
