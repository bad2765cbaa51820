package object

import (
	"time"

	"holdfast/internal/kind"
)

const (
	// maxClockSkew is how far the timestamp of a replicated or imported version may be ahead of the
	// local clock. S3 allows the same skew for signed requests.
	maxClockSkew = 15 * time.Minute

	// maxReportedMs is the latest Last-Modified time that is reported to clients: 9999-01-01, in
	// Unix milliseconds. Earlier releases could store later dates, but clients cannot parse a
	// five-digit year. Using the start of the year leaves a margin for conversion to any time zone.
	maxReportedMs = 253_370_764_800_000
)

// checkNotFuture returns an error if a timestamp from another store is too far ahead of the local
// clock. A new version always gets a later timestamp than the previous version of its key, so one
// wrong timestamp would affect all subsequent versions.
//
// The error has kind.InvalidBucketState, because every release retries replication after that
// error.
func (e *Engine) checkNotFuture(subject string, date time.Time) error {
	if date.Sub(e.cfg.Now()) <= maxClockSkew {
		return nil
	}
	return kind.New(kind.InvalidBucketState, "The %s timestamp %s is more than %.0f minutes in the future. Check the clocks on both clusters",
		subject, date.UTC().Format(time.RFC3339), maxClockSkew.Minutes())
}
