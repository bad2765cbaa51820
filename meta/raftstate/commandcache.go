package raftstate

import (
	"fmt"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/buffer"
	"holdfast/meta/fsm"
	"holdfast/meta/history"
	"holdfast/proto/metapb"
)

const (
	// CommandCacheSlots is the number of commands in the cache. The replicas of a group are only
	// about one message apart, so this size is ample even at 5,000 commands per second.
	CommandCacheSlots = 512
	// MaxEffectsBytes is the maximum total size of the writes that are cached for one command. If a
	// command writes more, each replica runs the command itself.
	MaxEffectsBytes = 32 << 10
)

// CommandCache lets the replicas in a process share the work of decoding and running commands. A
// command is decoded once, by the proposer or by the first replica that needs it. The first replica
// runs the command, and the other replicas replay the resulting writes.
//
// This is safe because an entry is permanently identified by its group, term and index. Every
// replica applies the entry to the same state, and the state machine is pure.
type CommandCache struct {
	slots [CommandCacheSlots]atomic.Pointer[CachedCommand]
}

// CachedCommand holds a decoded command and, once a replica has run it, its effects.
type CachedCommand struct {
	group   uint32
	At      history.EntryID
	Cmd     *metapb.Command // must not be modified by the state machine
	effects atomic.Pointer[commandEffects]
}

// commandEffects holds the writes and the result of a command. Keys are relative to the range.
type commandEffects struct {
	writes []kvWrite
	result *metapb.Result
}

// kvWrite records one call to Set, or to Delete if value is nil. Stored values are never empty.
type kvWrite struct{ key, value []byte }

// Get returns the command of an entry, and decodes it if it is not cached.
func (cc *CommandCache) Get(group uint32, e *pb.Entry) (*CachedCommand, error) {
	at := history.EntryID{Index: e.GetIndex(), Term: e.GetTerm()}
	if c := cc.slot(group, at).Load(); c != nil && c.group == group && c.At == at {
		return c, nil
	}
	cmd := &metapb.Command{}
	if err := proto.Unmarshal(e.GetData(), cmd); err != nil {
		return nil, fmt.Errorf("decode command: %w: %w", fsm.ErrCorrupt, err)
	}
	return cc.Put(group, at, cmd), nil
}

// Put caches the decoded command of an entry.
func (cc *CommandCache) Put(group uint32, entry history.EntryID, cmd *metapb.Command) *CachedCommand {
	c := &CachedCommand{group: group, At: entry, Cmd: cmd}
	cc.slot(group, entry).Store(c)
	return c
}

func (cc *CommandCache) slot(group uint32, entry history.EntryID) *atomic.Pointer[CachedCommand] {
	return &cc.slots[(entry.Index*31+uint64(group))%CommandCacheSlots]
}

type applyFunc = func(s fsm.Store, group uint32, index uint64, cmd *metapb.Command) (*metapb.Result, error)

// ApplyTo applies the command to a replica's state, using the cached effects if there are any.
func (c *CachedCommand) ApplyTo(s *RangeStore, apply applyFunc) (*metapb.Result, error) {
	if known := c.effects.Load(); known != nil {
		return known.result, known.replay(s)
	}
	r := &writeRecorder{RangeStore: s}
	var before *metapb.Command
	if buffer.Poisoning() {
		before = proto.CloneOf(c.Cmd)
	}
	res, err := apply(r, c.group, c.At.Index, c.Cmd)
	if before != nil && !proto.Equal(before, c.Cmd) {
		buffer.Fatalf("the state machine modified a command that is shared with other replicas:\n%v\nwas\n%v", c.Cmd, before)
	}
	// Do not share effects that were computed from a corrupt store.
	if err == nil && s.Txn.Err() == nil && r.bytes <= MaxEffectsBytes {
		c.effects.Store(&commandEffects{r.writes, res})
	}
	return res, err
}

func (e *commandEffects) replay(s fsm.Store) error {
	for _, w := range e.writes {
		var err error
		if w.value == nil {
			err = s.Delete(w.key)
		} else {
			err = s.Set(w.key, w.value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeRecorder records the writes of the state machine. It does not copy keys or values, because
// they are never modified.
type writeRecorder struct {
	*RangeStore
	writes []kvWrite
	bytes  int
}

// Set implements fsm.Store.
func (r *writeRecorder) Set(key, value []byte) error {
	return r.recordWrite(key, value, r.RangeStore.Set(key, value))
}

// Delete implements fsm.Store.
func (r *writeRecorder) Delete(key []byte) error {
	return r.recordWrite(key, nil, r.RangeStore.Delete(key))
}

func (r *writeRecorder) recordWrite(key, value []byte, err error) error {
	if r.bytes += len(key) + len(value); r.bytes <= MaxEffectsBytes {
		r.writes = append(r.writes, kvWrite{key, value})
	}
	return err
}
