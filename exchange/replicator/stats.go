package replicator

import (
	"time"

	"holdfast/internal/telemetry"
	"holdfast/object"
)

// bucketStats holds a Peer's replication counters for one bucket.
type bucketStats struct {
	versions, bytes, failed uint64
	denialLogged            map[string]time.Time // time of the last log message, by reason
	recent                  [60]struct {         // ring buffer of failures per minute
		minute int64 // minutes since the Peer was created
		n      uint64
	}
}

// statsFor returns the counters of a bucket, creating them if necessary. p.mu must be held.
func (p *Peer) statsFor(bucket string) *bucketStats {
	c := p.stats[bucket]
	if c == nil {
		c = &bucketStats{denialLogged: map[string]time.Time{}}
		p.stats[bucket] = c
	}
	return c
}

func (p *Peer) minutesSinceStart() int64 { return int64(time.Since(p.created) / time.Minute) }

// recordReplicated counts a replicated version if err is nil. Updates to tags and locks are not
// counted.
func (p *Peer) recordReplicated(info *object.Info, event string, err error) {
	if err != nil || event != eventPut && event != eventExisting && !info.DeleteMarker {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.statsFor(info.Bucket)
	c.versions++
	c.bytes += uint64(max(0, info.Size))
}

// incrementFailures counts a version that failed permanently. p.mu must be held.
func (p *Peer) incrementFailures(bucket string) {
	c, now := p.statsFor(bucket), p.minutesSinceStart()
	c.failed++
	at := &c.recent[now%int64(len(c.recent))]
	if at.minute != now {
		at.minute, at.n = now, 0
	}
	at.n++
}

// Counts returns the per-bucket replication counters since the Peer was created.
func (p *Peer) Counts() (counters []telemetry.ReplicationStats) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.minutesSinceStart()
	for bucket, c := range p.stats {
		one := telemetry.ReplicationStats{Target: p.name, Bucket: bucket, Versions: c.versions, Bytes: c.bytes, Failed: c.failed}
		for _, r := range c.recent {
			if age := now - r.minute; age < int64(len(c.recent)) {
				one.FailedHour += r.n
				if age == 0 {
					one.FailedMinute += r.n
				}
			}
		}
		counters = append(counters, one)
	}
	return counters
}
