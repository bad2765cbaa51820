package replica

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// DriveHandle is what the replicas on a drive need of it.
type DriveHandle struct {
	// ID names the drive.
	ID id.Drive
	// KV is the drive's Badger.
	KV KV
	// OpenLog opens the drive's raft log and replays all of it.
	OpenLog func(replay Replay) (Log, error)
	// KeepSummary, if set, is given a summary of the raft log when that was closed. ResumeLog has the summary looked at, if the drive
	// was closed cleanly after that and nobody has used it since, and opens the log at its end; nil: OpenLog must replay it.
	KeepSummary func(summary []byte)
	ResumeLog   func(accept func(summary []byte) error) Log
	// ResetLog moves a damaged raft log aside, so that OpenLog begins an empty one. nil: a drive
	// with a damaged log takes no part.
	ResetLog func() error
	// Fail takes the drive out for everyone, after an error of its log or KV.
	Fail func(error)
	// Failed is not nil once the drive is out; asked at every tick.
	Failed func() error
	// Full reports whether the drive has reached its reserve; asked about once a second. nil: never.
	Full func() bool
	// LogRoom is how large its log may grow, in bytes, to keep what a member needs that catches up: what is written while its
	// snapshot travels. The room grows from there with the snapshot (loop.logRoom). Behind that the snapshot was in vain, and the
	// next one is begun. 0: four times LogBytes.
	LogRoom int64
	// Crashed: the drive was not closed in order. Its replicas are cautious at first (see caution.go).
	Crashed bool
}

// Config says what a Host does.
type Config struct {
	// Drives are those of this process. A host may have none.
	Drives []DriveHandle
	// Groups is the number of object groups; they are numbered from 1, the system group is 0.
	Groups uint32
	// Apply and Answer are the state machine: fsm.Apply and fsm.Answer, outside tests.
	Apply  func(s fsm.Store, group uint32, index uint64, cmd *metapb.Command) (*metapb.Result, error)
	Answer func(r fsm.Reader, group uint32, q *metapb.Query) (*metapb.Answer, error)
	// Beginning, at the first start of a cluster, is what its groups begin with; written to the
	// drives here unless they have started already. Whoever sets it knows (by the drives'
	// identity files) that the cluster is new: drives that have all lost their logs look new too.
	Beginning *Beginning
	// Transport carries messages to drives of other processes; nil: there are none.
	Transport Transport
	// OnDamage, if set, is told on a goroutine of its own that a replica on a drive found damage
	// in what it keeps, or that the drive went out of its groups because of an error.
	OnDamage func(drive id.Drive, err error)
	// Posted, if set, gets the events that a transaction has put into outboxes of a group that is led here, in order. It must not
	// block.
	Posted func(group uint32, events []fsm.Posted)
	// Full reports whether a drive of another process has reached its reserve; nil: none has.
	Full func(drive id.Drive) bool
	// Leaves reports whether a drive is to be emptied: it should lead no group. nil: none is.
	Leaves func(drive id.Drive) bool
	// Logger takes what operators should know; default none.
	Logger *slog.Logger

	// HeartbeatTicks between a leader's heartbeats. Default 5: an idle group costs next to nothing. That leaves no slack for a round
	// that all followers miss: the next is due just as the shortest election timeout ends, so it may cost an election.
	HeartbeatTicks int
	// ElectionTicks without a heartbeat, and up to twice as many, make a follower campaign; a
	// leader that hears no quorum for so long steps down. Default 10.
	ElectionTicks int

	// CacheBytes bounds the entries a replica keeps in memory for its followers, in bytes of
	// their data. In one process the replicas of a group share them. Default 512 KiB.
	CacheBytes int
	// KeepEntries is how many applied entries a replica keeps in its log for slow followers;
	// one that needs older ones gets a snapshot. Default 4096.
	KeepEntries uint64
	// ChunkBytes is about the size of a snapshot's chunks, each a transaction at the receiver; at
	// most what a transaction takes. Default 512 KiB.
	ChunkBytes int
	// LogBytes is what sealed segments may hold before old ones are cut off, in bytes. While a
	// member that catches up needs more, more stays: see DriveHandle.LogRoom. So it does, up to four times their size, for
	// entries that groups without a majority cannot commit. Default 64 MiB.
	LogBytes int64
}

func (c *Config) validate() error {
	if c.Apply == nil || c.Answer == nil || c.Groups == 0 {
		return errors.New("replica: Config needs Apply, Answer and Groups")
	}
	if c.Beginning != nil {
		if err := c.Beginning.validate(); err != nil {
			return err
		}
	}
	seen := map[id.Drive]bool{}
	for _, d := range c.Drives {
		if d.ID.IsZero() || seen[d.ID] || d.KV == nil || d.OpenLog == nil {
			return fmt.Errorf("replica: drive %s is given twice or without KV or OpenLog", d.ID)
		}
		seen[d.ID] = true
	}
	c.HeartbeatTicks = cmp.Or(c.HeartbeatTicks, 5)
	c.ElectionTicks = cmp.Or(c.ElectionTicks, 10)
	c.CacheBytes = cmp.Or(c.CacheBytes, 512<<10)
	c.KeepEntries = cmp.Or(c.KeepEntries, 4096)
	c.ChunkBytes = cmp.Or(c.ChunkBytes, 512<<10)
	c.LogBytes = cmp.Or(c.LogBytes, 64<<20)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.ElectionTicks <= c.HeartbeatTicks {
		return errors.New("replica: ElectionTicks must be above HeartbeatTicks")
	}
	return nil
}

// tick is raft's unit of time. All groups of a process tick together, so that their heartbeats leave together.
const tick = 100 * time.Millisecond

// Limits of raft, the same for every group.
const (
	// maxMessageBytes bounds the entries of one append message.
	maxMessageBytes = 1 << 20
	// maxApplyingBytes bounds what a group may have at the applier.
	maxApplyingBytes = 4 << 20
	// maxUncommittedBytes bounds a leader's uncommitted tail; beyond it proposals are refused.
	maxUncommittedBytes = 16 << 20
	// maxInflightMessages and maxInflightBytes bound what a leader sends to one follower
	// without an answer.
	maxInflightMessages = 256
	maxInflightBytes    = 8 << 20
	// maxProposalBytes bounds the entries of one proposal message.
	maxProposalBytes = 1 << 20
)
