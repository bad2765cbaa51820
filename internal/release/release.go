// Package release says which version this program is, and which protocol levels it speaks.
//
// A level numbers what nodes of different versions must agree on: messages between nodes, commands and records whose
// fields change what a replica stores, and formats on drives. Each node speaks a range of levels. The cluster has one
// active level, stored in the system group, which all of its nodes speak. A feature that an older node would
// misread has a named level here, and is used only while the active level is at least that:
//
//	if active >= release.UploadConflicts {
//		command.IfUnchangedSince = …
//	}
//
// Applying a command must never ask for the active level or the version: replicas of different versions apply the same
// log to the same state. The proposer decides, and the command carries what was decided, together with the level that a
// replica needs to apply it.
//
// To add a level: name it below, raise newest, and gate its use where the feature begins. To drop an old one in
// a later release, raise oldest; a cluster must then have passed it before it can be upgraded.
package release

import (
	"fmt"
	"runtime/debug"
	"strconv"
	"strings"
)

// Version is that of the release to come, or of this one where nothing follows the number.
const Version = "0.4.0-dev"

// revisionLen is how much of a commit's hash stands in a version.
const revisionLen = 12

// Text is the version with the commit that it was built from, where the Go toolchain knows it.
func Text() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Version
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return text(settings["vcs.revision"], settings["vcs.modified"] == "true")
}

func text(revision string, modified bool) string {
	if len(revision) < revisionLen {
		return Version
	}
	t := Version + "+" + revision[:revisionLen]
	if modified {
		t += ".modified"
	}
	return t
}

// Level is a protocol level. 0 is that of release 0.1.0, which knows no levels.
type Level uint32

// The levels, each with what it gates.
const (
	// Base is the first level: nodes talk over gRPC alone, and commands say which level they need.
	Base Level = 1
	// Outbox: commands carry events, and groups keep them until they are delivered.
	Outbox Level = 2
	// Sources: a version may be here while its data is still at the store that it is imported from.
	Sources Level = 2
	// Replication: a version has a time of its own beside the command's, and replicas never weaken locks.
	Replication Level = 3
	// Writers: versions name who stored them, and groups count what each writer has.
	Writers Level = 3
	// AccessLogs: every node logs the requests to buckets that have such a log.
	AccessLogs Level = 3
)

// The levels that this program speaks.
const (
	oldest = Base
	newest = Replication
)

// Range is what a program speaks, from Min to Max.
type Range struct{ Min, Max Level }

// Levels are those of this program.
func Levels() Range { return Range{Min: oldest, Max: newest} }

// IsZero reports whether the program knows no levels, as 0.1.0.
func (r Range) IsZero() bool { return r == Range{} }

// Has reports whether a program of this range speaks a level.
func (r Range) Has(l Level) bool { return r.Min <= l && l <= r.Max }

// Meets reports whether two programs have a level in common.
func (r Range) Meets(other Range) bool { return max(r.Min, other.Min) <= min(r.Max, other.Max) }

func (r Range) String() string {
	if r.Min == r.Max {
		return strconv.FormatUint(uint64(r.Min), 10)
	}
	return fmt.Sprintf("%d-%d", r.Min, r.Max)
}

// ParseRange reads what String wrote.
func ParseRange(text string) (Range, error) {
	from, to, two := strings.Cut(text, "-")
	if !two {
		to = from
	}
	low, err := strconv.ParseUint(from, 10, 32)
	if err == nil {
		var high uint64
		if high, err = strconv.ParseUint(to, 10, 32); err == nil && low <= high && low > 0 {
			return Range{Min: Level(low), Max: Level(high)}, nil
		}
	}
	return Range{}, fmt.Errorf("release: %q is no range of protocol levels", text)
}
