package replication

import (
	"cmp"

	"holdfast/internal/kind"
)

// maxTargetsPerKey is the number of subscribers that meta/fsm accepts in one command.
const maxTargetsPerKey = 8

// FanOut returns the highest number of targets that the enabled rules select for one key, and a
// prefix with that number. Rules that specify no target use defaultTarget. Only prefixes count,
// because the other conditions of a rule are checked after the version has been queued.
func (c *Config) FanOut(defaultTarget string) (most int, prefix string) {
	names := make([]string, len(c.Rules))
	for i := range c.Rules {
		names[i] = cmp.Or(c.Rules[i].Destination.TargetName(), defaultTarget)
	}
	for i := range c.Rules {
		key, targets := c.Rules[i].Filter.Prefix, map[string]bool{}
		for j := range c.Rules {
			if c.Rules[j].Enabled && c.Rules[j].Filter.MatchesKey(key) {
				targets[names[j]] = true
			}
		}
		if len(targets) > most {
			most, prefix = len(targets), key
		}
	}
	return most, prefix
}

// CheckFanOut returns an error if the rules select so many targets for a key that writes to it would
// fail. Parse does not check this, because it must accept the rules that earlier releases stored.
func (c *Config) CheckFanOut(defaultTarget string) error {
	if n, prefix := c.FanOut(defaultTarget); n > maxTargetsPerKey {
		return kind.New(kind.InvalidArgument, "An object can be replicated to at most %d targets, but the rules for the prefix %q select %d. "+
			"Remove rules, or give them prefixes that do not overlap.", maxTargetsPerKey, prefix, n)
	}
	return nil
}
