package object

import (
	"time"

	"holdfast/internal/kind"
)

const (
	// maxClockSkew is how far the date of a replicated or imported version may be ahead of the clock.
	// S3 allows the same for signed requests.
	maxClockSkew = 15 * time.Minute

	// maxReportedMs is the latest Last-Modified that clients see, 9999-01-01 in Unix milliseconds.
	// Earlier releases stored later dates, and clients cannot parse a five-digit year. The margin
	// allows for conversion to any time zone.
	maxReportedMs = 253_370_764_800_000
)

// checkNotFuture returns an error if a date from another store is too far ahead of the clock. Every
// later write to the key is dated after its newest version, so a wrong date would spread.
//
// The error is kind.InvalidBucketState because senders of all releases retry that error.
func (e *Engine) checkNotFuture(subject string, date time.Time) error {
	if date.Sub(e.cfg.Now()) <= maxClockSkew {
		return nil
	}
	return kind.New(kind.InvalidBucketState, "The %s is dated %s, which is more than %.0f minutes in the future. Check the clocks of both sites",
		subject, date.UTC().Format(time.RFC3339), maxClockSkew.Minutes())
}
