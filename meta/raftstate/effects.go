package raftstate

import (
	"sync"

	"github.com/zeebo/xxh3"

	"holdfast/meta/history"
)

// maxSharedEffectsBytes limits the effects that wait for one standby. It allows for about 3,500
// overwrites. effectsOverhead approximates the memory of a result and of the bookkeeping.
const maxSharedEffectsBytes, effectsOverhead = 8 << 20, 1 << 10

// SharedEffects passes the writes of each command from the replica that ran it to the group's
// standbys on the same host. Running an overwrite or a deletion reads three records, each of which
// costs a seek on a hard disk, whereas replaying its writes reads nothing. The CommandCache holds
// the writes too briefly for standbys, which apply entries seconds after the voters.
//
// Each applier has one SharedEffects. A standby that finds no effects runs the command itself.
type SharedEffects struct {
	mu         sync.Mutex
	recipients map[uint32][]*SharedEffects // by group: those of the other local drives with a standby
	received   map[uint32]*effectsQueue    // by group
}

// effectsQueue holds the effects that a standby has yet to apply, in the order of the log.
type effectsQueue struct {
	items []queuedEffects
	bytes int
}

type queuedEffects struct {
	at       history.EntryID
	checksum uint64 // of the command, as a safeguard against replaying the effects of another one
	bytes    int
	effects  *commandEffects
}

// SetRecipients selects the drives that receive the effects of a group's commands.
func (s *SharedEffects) SetRecipients(group uint32, found []*SharedEffects) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recipients == nil {
		s.recipients = map[uint32][]*SharedEffects{}
	}
	s.recipients[group] = found
}

// Publish passes the effects of an applied command to the recipients. data is the encoded command.
func (s *SharedEffects) Publish(c *CachedCommand, data []byte) {
	s.mu.Lock()
	recipients := s.recipients[c.group]
	s.mu.Unlock()
	effects := c.effects.Load()
	if len(recipients) == 0 || effects == nil {
		return
	}
	item := queuedEffects{at: c.At, checksum: xxh3.Hash(data), bytes: effectsOverhead, effects: effects}
	for _, w := range effects.writes {
		item.bytes += len(w.key) + len(w.value)
	}
	for _, recipient := range recipients {
		recipient.receive(c.group, item)
	}
}

// receive queues item, unless the queue is full or already has that entry or a later one.
func (s *SharedEffects) receive(group uint32, item queuedEffects) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.received[group]
	if q == nil {
		if s.received == nil {
			s.received = map[uint32]*effectsQueue{}
		}
		q = &effectsQueue{}
		s.received[group] = q
	}
	if n := len(q.items); q.bytes+item.bytes <= maxSharedEffectsBytes && (n == 0 || q.items[n-1].at.Index < item.at.Index) {
		q.items, q.bytes = append(q.items, item), q.bytes+item.bytes
	}
}

// Load sets the effects of c if they have been received, and discards those of earlier entries.
// data is the encoded command.
func (s *SharedEffects) Load(c *CachedCommand, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for q := s.received[c.group]; q != nil && len(q.items) > 0 && q.items[0].at.Index <= c.At.Index; {
		item := q.items[0]
		q.items[0] = queuedEffects{}
		q.items, q.bytes = q.items[1:], q.bytes-item.bytes
		if item.at == c.At && item.checksum == xxh3.Hash(data) {
			c.effects.CompareAndSwap(nil, item.effects)
		}
	}
}

// Discard releases the state of a group whose replica is being removed from the drive.
func (s *SharedEffects) Discard(group uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.recipients, group)
	delete(s.received, group)
}
