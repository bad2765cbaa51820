package restoreguard

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"

	"holdfast/cluster"
)

const (
	// collection holds the recorded token of each drive, under the drive's ID.
	collection = "drive-starts"
	// resetDocument was written to the collection by the revive command of releases up to 0.5.0. It
	// explains why a drive is newer than any token that was recorded before it.
	resetDocument = "forgiven"
	fileFormat    = 1
	// maxPendingTokens keeps the file within the 4 KiB that all releases read.
	maxPendingTokens = 50
	tokenLayout      = "%d %d %t %s %s"
)

// token identifies a point in a drive's history, and describes the shards that may follow it.
type token struct {
	// timeMs orders the tokens of a drive, even if the clock is set back. It is 0 in the tokens of
	// releases up to 0.5.0, which are random strings.
	timeMs int64
	// fromMs is the earliest time in the data IDs of the shards that a copy of the drive with this
	// token may lack, or 0 if the copy may lack any shard.
	fromMs int64
	// oldData is set if the drive is also receiving shards with earlier data IDs, as in a repair.
	oldData bool
	// recoveries is the digest of the recoveries that fromMs accounts for.
	recoveries string
}

// encode returns a new, unique string for t.
func (t token) encode() string {
	return fmt.Sprintf(tokenLayout, t.timeMs, t.fromMs, t.oldData, t.recoveries, rand.Text())
}

// parseToken returns a token without times or recoveries unless s was returned by encode.
func parseToken(s string) (t token) {
	if _, err := fmt.Sscanf(s, tokenLayout, &t.timeMs, &t.fromMs, &t.oldData, &t.recoveries, new(string)); err != nil {
		return token{recoveries: cluster.Recoveries{}.Code()}
	}
	return t
}

// tokenFile is the content of a drive's start file.
type tokenFile struct {
	Format int    `json:"format"`
	Last   string `json:"last,omitempty"` // newest token confirmed in the system group
	// Next lists the tokens generated after Last, oldest first. Any one of them may have been
	// recorded in the system group.
	Next []string `json:"next"`
	// MissedVoter preserves the result of Replicas.MissedVoter until the tokens have been compared.
	MissedVoter bool `json:"missed_voter,omitempty"`
}

// parseFile returns no tokens if text is invalid.
func parseFile(text []byte) (f tokenFile) {
	if json.Unmarshal(text, &f) != nil || f.Format != fileFormat {
		return tokenFile{}
	}
	return f
}

// compare reports whether the drive is older or newer than the metadata that holds the recorded
// token. Both results are true if the tokens differ and their order is unknown.
func (f tokenFile) compare(recorded string) (older, newer bool) {
	if recorded == f.Last || slices.Contains(f.Next, recorded) {
		return false, false
	}
	onDrive, inMetadata := parseToken(f.Last).timeMs, parseToken(recorded).timeMs
	return recorded != "" && (onDrive <= inMetadata || inMetadata == 0), f.Last != "" && onDrive >= inMetadata
}

// withNext returns a file that matches the recorded token, later pending tokens, and next.
func (f tokenFile) withNext(recorded, next string) tokenFile {
	pending := slices.Concat(f.Next[slices.Index(f.Next, recorded)+1:], []string{next})
	return tokenFile{Last: recorded, Next: pending[max(0, len(pending)-maxPendingTokens):]}
}

func (f tokenFile) writeTo(d Drive) error {
	f.Format = fileFormat
	text, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return d.WriteStartFile(text)
}

// PreserveMissedVoter records that Replicas.MissedVoter is true for d, so that the result survives a restart.
// Other packages must not call it while a Guard runs.
func PreserveMissedVoter(d Drive) error {
	text, err := d.ReadStartFile()
	if file := parseFile(text); err == nil && !file.MissedVoter {
		file.MissedVoter = true
		return file.writeTo(d)
	}
	return err
}
