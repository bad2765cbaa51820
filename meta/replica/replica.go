package replica

import (
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/meta/fsm"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
	"holdfast/proto/metapb"
)

// replica is the replica of one group on one drive. Unless noted otherwise, its non-atomic fields
// are owned by the drive's loop.
type replica struct {
	group uint32
	id    uint64 // raft ID
	node  *raft.RawNode
	st    *raftlog.Storage
	gap   *raftlog.Gap // nil unless entries are missing from the log

	hard      raftlog.HardState // latest hard state from Raft
	persisted raftlog.HardState // hard state last written to the log, whose commit index may lag
	lead      uint64
	state     raft.StateType
	config    *raftgroup.Config
	// baseConfig is the encoded configuration at the base of the log. It is only needed while the
	// base is the bootstrap entry. After that, the KV always has a newer configuration.
	baseConfig []byte
	peers      map[uint64]id.Drive // drives of senders that are not in config
	dirty      bool                // whether the replica is in loop.dirty
	stopped    bool                // whether the replica was stopped; late events for it are ignored
	lastSeq    uint64              // sequence number of the last batch with a section for this replica

	incoming      []*proposal    // proposals received in the current iteration
	unindexed     []*proposal    // proposals passed to Raft that have no log index yet, in order
	awaiting      []*proposal    // proposals in the log, in index order
	reads         []*readRequest // reads waiting for the next ReadIndex request
	inflightReads []*readRequest // reads covered by the ReadIndex request in flight
	readSeq       uint64
	// confirmed holds the reads that are waiting for the applier.
	confirmed []confirmedReads
	held      []*pb.Message // delayed commit index updates and heartbeat responses
	plan      followerPlan  // leader only: which followers are replicated to lazily
	preferred uint64        // leader only: the follower that becomes leader once it has caught up

	leaderContactTick uint64            // tick of the last message from the leader
	campaignAt        uint64            // tick at which to campaign if there is no leader; 0 means never
	fenced            fencedRequests    // leader only: requests that must be rejected
	suspects          map[id.Drive]bool // drives that have probably failed, including the leader's
	// contacts and the following fields track the other members. Most are used only by a leader.
	contacts          map[uint64]peerContact
	firstIndex        uint64 // first log index of the leader's term
	leaderSince       uint64 // tick at which the replica became leader
	heartbeatsAligned bool   // whether alignHeartbeats has run in this term
	reportedLost      map[uint64]bool
	foreignRaftID     uint64            // highest raft ID that a ReplicaLost has reported as used
	awaitingState     map[uint64]uint64 // members without state, and the tick at which each report expires
	probes            *probeHistory
	pendingCommit     pendingCommit       // leader only
	removalApproved   map[id.Drive]uint64 // drives approved for removal, and the tick at which each approval expires
	membership        membershipState
	applyProgress     applyProgress
	standbys          map[uint64]standbyProgress // leader only
	// lostMembers holds the members for which this replica voted in an old release; see
	// finishOldRecovery.
	lostMembers     map[uint64]bool
	oldSurvivors    []id.Drive                 // the other members before finishOldRecovery
	pendingRemovals map[uint64]id.Drive        // removed members to notify once that is safe
	removalReplies  map[id.Drive]chan<- string // follower only: reply channel of the latest removal check for each drive
	termStart       uint64                     // leader only: first index of the term, reset to 0 once it is applied
	staged          *stagedRange
	installing      bool
	// stateLost is set while the replica has a log but is waiting for a snapshot of the state; see
	// refill.go.
	stateLost      bool
	refilling      bool // whether the snapshot has arrived and is being installed
	refillWaitTick uint64
	refill         refillState
	queuedAppends  []*pb.Message // storage messages waiting for a snapshot installation
	sending        map[uint64]*transfer
	noSpaceUntil   map[id.Drive]uint64 // tick of the next attempt for each drive that had no space for a snapshot
	absences       map[uint64]absence  // by raft ID
	received       copyProgress        // progress of the latest incoming snapshot

	// history covers the entries up to the commit index. The loop holds historyMu while it writes the
	// field, and other loops while they read it. scheduled is the last entry that was passed to the
	// applier, and the lineage in config covers the entries up to it.
	history   history.History
	historyMu sync.Mutex
	scheduled history.EntryID
	fork      history.Fork // see checkEntry
	// ahead is an entry that another replica has committed, and is valid until the tick aheadUntil.
	// outdated is set if r would have been elected without it. See election.go.
	ahead           history.EntryID
	aheadUntil      uint64
	outdated        bool
	respectsLease   bool            // see campaignForRandomTerm
	initialTail     history.EntryID // result of tail when the drive was opened; immutable
	exchangeFrom    uint64          // tick at which the last voter appeared; see exchangeTails
	electingUntil   uint64          // tick by which an election that awaitsTails has delayed should be over
	lastAtHeartbeat uint64          // last log index at the previous call of storeCommitIndex

	term, committed atomic.Uint64 // copies of the fields in hard; see localquorum.go

	applied         atomic.Uint64 // applied index, updated after the transaction commits
	rangeID         atomic.Uint64
	hint            atomic.Pointer[leaderHint]
	lastReadFailure atomic.Pointer[time.Time] // time of the last read failure that triggered a leadership transfer
	tablesCorrupt   atomic.Bool               // whether a read has found corruption in the KV
	// broken is set when the applier finds corruption, after which no more entries are applied.
	// installed is the index of the latest installed snapshot. The applier owns both fields.
	broken     bool
	installed  uint64
	values     raftstate.ValueCache // owned by the applier
	lastChange atomic.Int64         // see lastAppliedTime
	deletions  uint64               // owned by the applier
	// firstDeleted is the lowest deleted key in the bucket where the latest deletion occurred.
	// firstNeedsPrescan is true until that key has been selected for a prescan. The applier owns
	// both fields.
	firstDeleted      deletion
	firstNeedsPrescan bool
	results           resultCache
	deleted           fsm.DeletedCache
	raftApplied       uint64 // applied index as last reported to Raft
	// flushed is the highest applied index that the KV has flushed. It is owned by the loop.
	flushed uint64
}

func (r *replica) isLeader() bool { return r.state == raft.StateLeader }

// initRaftNode creates r.node from the replica's storage and configuration and the given applied
// index.
func (r *replica) initRaftNode(cfg *Config, applied uint64) (err error) {
	defer func() { // the Raft library panics on invalid state
		if p := recover(); p != nil {
			err = fmt.Errorf("replica: group %d: create Raft node: %v", r.group, p)
		}
	}()
	r.st.Conf = r.config.Conf
	r.st.Hard = r.hard
	r.publishHardState()
	r.node, err = raft.NewRawNode(&raft.Config{
		ID:                        r.id,
		ElectionTick:              cfg.ElectionTicks,
		HeartbeatTick:             cfg.HeartbeatTicks,
		Storage:                   r.st,
		Applied:                   applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             maxMessageBytes,
		MaxCommittedSizePerReady:  maxApplyingBytes,
		MaxUncommittedEntriesSize: maxUncommittedBytes,
		MaxInflightMsgs:           maxInflightMessages,
		MaxInflightBytes:          maxInflightBytes,
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            raft.ReadOnlySafe,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    raftLogger{log: cfg.Logger, group: r.group, id: r.id},
	})
	return err
}

func encodeReadSeq(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }

func decodeReadSeq(b []byte) uint64 {
	if len(b) != 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(b)
}

// resultCacheSize is the number of results that a replica caches. If the leader fails before it
// responds, the proposer can look up the result in this cache.
const resultCacheSize = 512

// resultCache holds the results of the most recently applied entries.
type resultCache struct {
	mu   sync.Mutex
	ring [resultCacheSize]cachedResult
}

type cachedResult struct {
	at      history.EntryID
	request requestID
	result  *metapb.Result
}

func (c *resultCache) put(entries []*pb.Entry, results []*metapb.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, e := range entries {
		c.ring[e.GetIndex()%resultCacheSize] = cachedResult{history.EntryID{Index: e.GetIndex(), Term: e.GetTerm()}, parseRequestID(e.GetData()), results[i]}
	}
}

// lookup returns the result of the entry at index, if it is still cached.
func (c *resultCache) lookup(index uint64) (cachedResult, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.ring[index%resultCacheSize]
	return e, e.at.Index == index && index != 0
}
