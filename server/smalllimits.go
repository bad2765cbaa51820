package server

import (
	"os"

	"holdfast/meta/replica"
)

// smallLimitsEnv is the name of an environment variable that enables drive.Config.SmallLimits. The
// fault tests set it at link time. It is empty in all other builds, which have no such variable.
var smallLimitsEnv string

// The limits of the Raft log under drive.Config.SmallLimits: four segments, and few enough entries
// that a replica needs a snapshot after a short outage.
const (
	smallRaftLogBytes = 512 << 10
	smallKeepEntries  = 32
	smallMissedBytes  = 32 << 10
)

func (c *Config) readSmallLimitsEnv() {
	if smallLimitsEnv != "" && os.Getenv(smallLimitsEnv) == "1" {
		c.Drive.SmallLimits = true
	}
}

func (c *Config) applySmallLimits(r *replica.Config) {
	if c.Drive.SmallLimits {
		r.LogBytes, r.KeepEntries, r.MaxMissedBytes = smallRaftLogBytes, smallKeepEntries, smallMissedBytes
	}
}
