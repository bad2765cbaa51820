package replicator

import (
	"time"

	"holdfast/internal/telemetry"
	"holdfast/object"
)

// counts is what a Peer has done with the versions of a bucket.
type counts struct {
	versions, bytes, failed uint64
	denialLogged            map[string]time.Time // by reason
	recent                  [60]struct {         // failures by minute
		minute int64 // since the Peer was made
		n      uint64
	}
}

// count returns the counts of a bucket. mu is held.
func (p *Peer) count(bucket string) *counts {
	c := p.counts[bucket]
	if c == nil {
		c = &counts{denialLogged: map[string]time.Time{}}
		p.counts[bucket] = c
	}
	return c
}

func (p *Peer) minute() int64 { return int64(time.Since(p.made) / time.Minute) }

// noteArrived counts a version that the store has now, unless err is why not. Changes of tags and locks are no versions.
func (p *Peer) noteArrived(i *object.Info, event string, err error) {
	if err != nil || event != eventPut && event != eventExisting && !i.DeleteMarker {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.count(i.Bucket)
	c.versions++
	c.bytes += uint64(max(0, i.Size))
}

// countFailed counts a version that the store can never take. mu is held.
func (p *Peer) countFailed(bucket string) {
	c, now := p.count(bucket), p.minute()
	c.failed++
	at := &c.recent[now%int64(len(c.recent))]
	if at.minute != now {
		at.minute, at.n = now, 0
	}
	at.n++
}

// Counts is what was replicated since the Peer was made.
func (p *Peer) Counts() (all []telemetry.Replicas) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.minute()
	for bucket, c := range p.counts {
		one := telemetry.Replicas{Target: p.name, Bucket: bucket, Versions: c.versions, Bytes: c.bytes, Failed: c.failed}
		for _, r := range c.recent {
			if age := now - r.minute; age < int64(len(c.recent)) {
				one.FailedHour += r.n
				if age == 0 {
					one.FailedMinute += r.n
				}
			}
		}
		all = append(all, one)
	}
	return all
}
