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
	"holdfast/proto/metapb"
)

// replica is the replica of one group on one drive. Unless noted otherwise, its non-atomic fields
// are owned by the drive's loop.
type replica struct {
	group uint32
	id    uint64 // raft ID
	node  *raft.RawNode
	st    *storage
	gap   *logGap // nil unless entries are missing from the log

	hard   hardState // latest hard state from Raft
	kept   hardState // hard state last written to the log, whose commit index may lag
	lead   uint64
	state  raft.StateType
	config *groupConfig
	// baseConfig is the encoded configuration at the base of the log. It is only needed while the
	// base is the bootstrap entry. After that, the KV always has a newer configuration.
	baseConfig []byte
	peers      map[uint64]id.Drive // drives of senders that are not in config
	dirty      bool                // whether the replica is in loop.dirty
	gone       bool                // whether the replica was stopped; late events for it are ignored
	lastSeq    uint64              // sequence number of the last batch with a section for this replica

	incoming []*proposal // proposals received in the current iteration
	unplaced []*proposal // proposals passed to Raft that have no log index yet, in order
	awaiting []*proposal // proposals in the log, in index order
	reads    []*read     // reads waiting for the next ReadIndex request
	asking   []*read     // reads covered by the ReadIndex request in flight
	question uint64
	// confirmed holds the reads that are waiting for the applier.
	confirmed []confirmedReads
	held      []*pb.Message // delayed commit index updates and heartbeat responses
	late      division      // leader only: which followers are replicated to lazily
	heir      uint64        // leader only: the follower that becomes leader once it has caught up

	heardLeader uint64            // tick of the last message from the leader
	campaignAt  uint64            // tick at which to campaign if there is no leader; 0 means never
	barred      barred            // leader only: requests that must be rejected
	suspects    map[id.Drive]bool // drives that have probably failed, including the leader's
	// contacts and the following fields track the other members. Most are used only by a leader.
	heardFrom  map[uint64]heard
	firstIndex uint64 // first log index of the leader's term
	ledFrom    uint64 // tick at which the replica became leader
	inStep     bool   // whether alignHeartbeats has run in this term
	lost       map[uint64]bool
	needy      map[uint64]uint64 // stateless members, and the tick at which each report expires
	questions  *questions
	ahead      ahead               // leader only
	spared     map[id.Drive]uint64 // drives approved for removal, and the tick at which each approval expires
	unsettled  unsettled
	reached    reached
	// members this replica votes for, mapped to true until they have a placeholder; see
	// forcequorum.go
	givenUp    map[uint64]bool
	leaving    map[uint64]id.Drive        // removed members to notify once that is safe
	sparing    map[id.Drive]chan<- string // follower only: reply channel of the latest removal check for each drive
	termStart  uint64                     // leader only: first index of the term, reset to 0 once it is applied
	staged     *stagedRange
	installing bool
	// stateless is set while the replica has a log but is waiting for a snapshot of the state; see
	// refill.go.
	stateless bool
	refilling bool // whether the snapshot has arrived and is being installed
	since     uint64
	behind    []*pb.Message // storage messages waiting for a snapshot installation
	sending   map[uint64]*transfer
	received  copied // progress of the latest incoming snapshot

	term, committed atomic.Uint64 // copies of the fields in hard; see localquorum.go

	applied   atomic.Uint64 // applied index, updated after the transaction commits
	rangeID   atomic.Uint64
	hint      atomic.Pointer[hint]
	suspect   atomic.Pointer[time.Time] // time of the last read failure that triggered a leadership transfer
	badTables atomic.Bool               // whether a read has found corruption in the KV
	// The applier owns broken and installed. It sets broken when it finds corruption, and then
	// applies no more entries. installed is the index of the latest installed snapshot.
	broken    bool
	installed uint64
	recent    recent // owned by the applier
	deletions uint64 // owned by the applier
	// firstDeleted is the lowest deleted key in the bucket of the latest deletion, and firstIsNew
	// is set until that key is sampled. The applier owns both.
	firstDeleted deletion
	firstIsNew   bool
	results      results
	deleted      fsm.Deleted
	stepped      uint64 // applied index as last reported to Raft
	// flushed is the highest applied index that the KV has flushed. It is owned by the loop.
	flushed uint64
}

func (r *replica) leads() bool { return r.state == raft.StateLeader }

// initRaftNode creates r.node from the replica's storage and configuration and the given applied
// index.
func (r *replica) newNode(cfg *Config, applied uint64) (err error) {
	defer func() { // the Raft library panics on invalid state
		if p := recover(); p != nil {
			err = fmt.Errorf("replica: group %d: create Raft node: %v", r.group, p)
		}
	}()
	r.st.conf = r.config.conf
	r.st.hard = r.hard
	r.publish()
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

func encodeQuestion(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }

func decodeQuestion(b []byte) uint64 {
	if len(b) != 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(b)
}

// resultCacheSize is the number of results that a replica caches, for proposers whose leader failed
// before it responded.
const keptResults = 512

// resultCache holds the results of the most recently applied entries.
type results struct {
	mu   sync.Mutex
	ring [keptResults]keptResult
}

type keptResult struct {
	at      entryID
	request requestID
	result  *metapb.Result
}

func (k *results) put(entries []*pb.Entry, results []*metapb.Result) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, e := range entries {
		k.ring[e.GetIndex()%keptResults] = keptResult{entryID{e.GetIndex(), e.GetTerm()}, requestOf(e.GetData()), results[i]}
	}
}

// lookup returns the result of the entry at index, if it is still cached.
func (k *results) at(index uint64) (keptResult, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.ring[index%keptResults]
	return e, e.at.index == index && index != 0
}
