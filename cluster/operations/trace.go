package operations

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

// Types of a TraceEvent.
const (
	TraceRequest   = "request"
	TraceNodes     = "nodes"     // first event, and repeated whenever the covered nodes change
	TraceDropped   = "dropped"   // the listener was too slow
	TraceHeartbeat = "heartbeat" // nothing has happened for a second
	TraceEnd       = "end"       // last event; sent by the API
)

// TraceEvent is one line of a trace. Its JSON encoding is a stable interface.
type TraceEvent struct {
	Type string `json:"type"`
	// Entry is set for TraceRequest.
	*trace.Entry
	// Nodes and Missing are set for TraceNodes.
	Nodes   []string      `json:"nodes,omitempty"`
	Missing []MissingNode `json:"missing,omitempty"`
	// Dropped is set for TraceDropped. It counts the requests since the previous such event.
	Dropped int64 `json:"dropped,omitempty"`
	// Code and Message are set for TraceEnd.
	Code    string `json:"code,omitempty"`
	Message string `json:"message,omitempty"`
}

// MissingNode identifies a node whose requests a trace does not include.
type MissingNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// Values of MissingNode.Reason.
const (
	reasonUnreachable = "unreachable"
	reasonOlder       = "its release has no trace"
	reasonListeners   = "too many listeners"
	reasonInterrupted = "interrupted"
)

// traceInterval is the maximum time between batches of events, and between polls of a node.
const traceInterval = time.Second

// Trace passes the matching requests of all nodes to send, until ctx is done, this node stops or
// send returns an error. It calls send at least once per second. While send blocks, requests are
// queued up to a limit and then dropped.
func (o *Operator) Trace(ctx context.Context, filter trace.Filter, send func([]TraceEvent) error) error {
	queue, err := o.cfg.Traces.Subscribe(filter)
	if errors.Is(err, trace.ErrTooManyListeners) {
		return reject(CodeTooManyTraces, "too many traces are running; stop one of them. The limits are %d in total, %d for callers other than root, and %d for each of those callers",
			trace.MaxSubscriptions, trace.MaxAdministratorSubscriptions, trace.MaxListenerSubscriptions)
	}
	if err != nil {
		return kind.Wrap(kind.Unavailable, err, "operations")
	}
	defer queue.Close()
	t := &clusterTrace{o: o, request: tracePoll{Session: rand.Text(), Filter: filter}, queue: queue, peers: map[id.Node]*tracedPeer{}}
	defer t.pollers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t.startPollers(ctx).Wait() // requests that start after the first event are traced on all nodes
	var covered TraceEvent
	for batch := (trace.Batch{}); ; {
		var events []TraceEvent
		if now := t.coverageEvent(); !slices.Equal(now.Nodes, covered.Nodes) || !slices.Equal(now.Missing, covered.Missing) {
			covered, events = now, append(events, now)
		}
		if batch.Dropped > 0 {
			events = append(events, TraceEvent{Type: TraceDropped, Dropped: batch.Dropped})
		}
		o.addNames(batch.Entries)
		for i := range batch.Entries {
			events = append(events, TraceEvent{Type: TraceRequest, Entry: &batch.Entries[i]})
		}
		if len(events) == 0 {
			events = append(events, TraceEvent{Type: TraceHeartbeat})
		}
		if err := send(events); err != nil {
			return err
		}
		if batch, err = queue.Take(ctx, traceInterval); err != nil {
			return kind.Wrap(kind.Unavailable, err, "operations")
		}
		t.startPollers(ctx)
	}
}

// clusterTrace is the state of one Trace call. One goroutine per node polls that node, and adds its
// entries to the same queue as the local ones.
type clusterTrace struct {
	o       *Operator
	request tracePoll
	queue   *trace.Subscription
	pollers sync.WaitGroup

	mu    sync.Mutex
	peers map[id.Node]*tracedPeer
}

type tracedPeer struct {
	missing string // why the node is not being traced, or ""
	gap     bool   // requests may have been missed since coverage was last called
}

// otherMembers returns the other nodes that are expected to serve requests, including those that
// are currently down.
func (o *Operator) otherMembers() (nodes []*cluster.NodeView) {
	v := o.cfg.Layout.View()
	for i := range v.Nodes {
		if n := &v.Nodes[i]; !n.Local && n.ID != o.cfg.Node && (n.Alive || !n.Removed && n.State != metapb.Node_GONE) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func displayName(n *cluster.NodeView) string { return cmp.Or(n.Name, n.ID.String()[:shortIDLen]) }

// startPollers starts a poller for each node that does not have one yet. The returned WaitGroup
// completes once every new poller has made its first attempt.
func (t *clusterTrace) startPollers(ctx context.Context) *sync.WaitGroup {
	attempted := new(sync.WaitGroup)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.o.otherMembers() {
		if t.peers[n.ID] == nil {
			t.peers[n.ID] = &tracedPeer{missing: reasonUnreachable}
			attempted.Add(1)
			t.pollers.Go(func() { t.poll(ctx, n.ID, sync.OnceFunc(attempted.Done)) })
		}
	}
	return attempted
}

// poll fetches the entries of one node until ctx is done or the node leaves the cluster.
func (t *clusterTrace) poll(ctx context.Context, node id.Node, attempted func()) {
	defer attempted()
	for subscribed := false; ; attempted() {
		members := t.o.otherMembers()
		i := slices.IndexFunc(members, func(n *cluster.NodeView) bool { return n.ID == node })
		if i < 0 {
			t.mu.Lock()
			delete(t.peers, node)
			t.mu.Unlock()
			return
		}
		if ctx.Err() != nil {
			t.unsubscribe(ctx, members[i])
			return
		}
		response, err := t.call(ctx, members[i], t.request, nodeTimeout)
		t.mu.Lock()
		peer := t.peers[node]
		peer.missing = missingReason(err)
		peer.gap = peer.gap || subscribed && (err != nil || response.Subscribed)
		t.mu.Unlock()
		if subscribed = err == nil; subscribed {
			setNodeName(response.Entries, members[i])
			t.queue.Add(response.Batch)
			continue
		}
		attempted()
		_ = wait.Sleep(ctx, traceInterval) // the next iteration handles a cancellation
	}
}

// unsubscribe ends the session on a node. If it fails, the session expires after traceLease.
func (t *clusterTrace) unsubscribe(ctx context.Context, n *cluster.NodeView) {
	_, _ = t.call(context.WithoutCancel(ctx), n, tracePoll{Session: t.request.Session, Stop: true}, traceInterval)
}

// call sends one request of the session to a node.
func (t *clusterTrace) call(ctx context.Context, n *cluster.NodeView, request tracePoll, timeout time.Duration) (tracePollResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return callNode[tracePollResponse](ctx, t.o, n, methodTrace, request)
}

func missingReason(err error) string {
	switch {
	case err == nil:
		return ""
	case kind.Is(err, kind.NotImplemented):
		return reasonOlder
	case kind.Is(err, kind.Full):
		return reasonListeners
	}
	return reasonUnreachable
}

// coverageEvent returns a TraceNodes event that lists the nodes included in the trace and the nodes
// missing from it. A node that has recovered since the previous call is listed as missing one more
// time, so that every gap is reported.
func (t *clusterTrace) coverageEvent() TraceEvent {
	e := TraceEvent{Type: TraceNodes, Nodes: []string{t.o.localNodeName()}}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.o.otherMembers() {
		switch peer := t.peers[n.ID]; {
		case peer == nil:
		case peer.missing != "" || peer.gap:
			e.Missing = append(e.Missing, MissingNode{displayName(n), cmp.Or(peer.missing, reasonInterrupted)})
			peer.gap = false
		default:
			e.Nodes = append(e.Nodes, displayName(n))
		}
	}
	slices.Sort(e.Nodes)
	sortMissing(e.Missing)
	return e
}

func sortMissing(all []MissingNode) {
	slices.SortFunc(all, func(a, b MissingNode) int { return cmp.Compare(a.Node, b.Node) })
}

func setNodeName(entries []trace.Entry, n *cluster.NodeView) {
	for i := range entries {
		entries[i].Node = displayName(n)
	}
}

// addNames fills in the node names and drive paths of the entries. An entry without a node is
// attributed to the local node. addNames copies each entry's Phases before modifying it, because
// the value is shared by all subscriptions.
func (o *Operator) addNames(entries []trace.Entry) {
	if len(entries) == 0 {
		return
	}
	v, local := withStandaloneNode(o.cfg.Layout.View()), o.localNodeName()
	nodeName := func(match func(cluster.NodeView) bool) string {
		if i := slices.IndexFunc(v.Nodes, match); i >= 0 {
			return displayName(&v.Nodes[i])
		}
		return ""
	}
	for i := range entries {
		e := &entries[i]
		if e.Node = cmp.Or(e.Node, local); e.Phases == nil {
			continue
		}
		p := *e.Phases
		e.Phases = &p
		if p.SlowestLeader != nil {
			call := *p.SlowestLeader
			call.Node = nodeName(func(n cluster.NodeView) bool { return n.PeerAddress == call.Address && n.State != metapb.Node_GONE })
			p.SlowestLeader = &call
		}
		if p.SlowestDrive == nil {
			continue
		}
		call := *p.SlowestDrive
		drive, _ := id.Parse[id.Drive](call.ID) // an invalid ID matches no drive
		if j := slices.IndexFunc(v.Drives, func(d cluster.DriveView) bool { return d.ID == drive }); j >= 0 {
			call.Node, call.Path = nodeName(func(n cluster.NodeView) bool { return n.ID == v.Drives[j].Node }), v.Drives[j].Status.Path
			p.SlowestDrive = &call
		}
	}
}

// RecentRequests holds slow and failed requests of the last hour. It is a sample: each node retains
// only a few requests for every ten seconds, and loses them when it restarts.
type RecentRequests struct {
	Requests []trace.Entry `json:"requests"` // oldest first
	// More is set if older matching requests were omitted.
	More    bool          `json:"more"`
	Missing []MissingNode `json:"missing,omitempty"`
}

// RecentRequests returns the retained requests of all nodes that match q.
func (o *Operator) RecentRequests(ctx context.Context, q *trace.Query) RecentRequests {
	all := o.localRecentRequests(q)
	for _, r := range callNodes[RecentRequests](ctx, o, o.otherMembers(), methodRecent, q, nil) {
		if r.Err != nil {
			all.Missing = append(all.Missing, MissingNode{displayName(r.Peer), missingReason(r.Err)})
			continue
		}
		setNodeName(r.Value.Requests, r.Peer)
		var omitted bool
		all.Requests, omitted = trace.NewestEntries(append(all.Requests, r.Value.Requests...))
		all.More = all.More || r.Value.More || omitted
	}
	o.addNames(all.Requests)
	sortMissing(all.Missing)
	return all
}

func (o *Operator) localRecentRequests(q *trace.Query) RecentRequests {
	entries, more := o.cfg.Traces.Recent(q)
	return RecentRequests{Requests: append([]trace.Entry{}, entries...), More: more}
}
