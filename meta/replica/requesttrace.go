package replica

import (
	"context"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// Resolving a command by request ID. If a leader fails before it reports a command's log index, the
// command can still be traced, because it was proposed in a known term and after a known index. In
// the log of a later leader, all committed entries of that term come before the leader's own first
// entry. If the command is not among those entries, it will never be applied.
//
// If the original leader is still the leader, it first fences the request ID. From then on it
// rejects that ID, so a delayed copy of the command cannot be applied.

// requestID is the request ID of a command. The zero value means none.
type requestID [id.Size]byte

// requestIDField is the protobuf field number of metapb.Command.request_id, which is encoded first.
const requestIDField = 1

// parseRequestID returns the request ID of an encoded command, or zero if it has none.
func parseRequestID(command []byte) (request requestID) {
	number, kind, n := protowire.ConsumeTag(command)
	if n < 0 || number != requestIDField || kind != protowire.BytesType {
		return request
	}
	if raw, n := protowire.ConsumeBytes(command[n:]); n >= 0 && len(raw) == len(request) {
		copy(request[:], raw)
	}
	return request
}

// fencedRequests lists the request IDs that a leader must reject.
type fencedRequests []requestID

// maxFencedRequests is the maximum length of a fencedRequests list. The list is cleared when the
// term changes.
const maxFencedRequests = 1024

func (r fencedRequests) containsCommand(command []byte) bool {
	return len(r) > 0 && slices.Contains(r, parseRequestID(command))
}

// resolveByRequestID implements ResolveOutcome for a command whose log index is unknown.
func (h *Host) resolveByRequestID(ctx context.Context, u *UnknownOutcomeError) (result *metapb.Result, known bool, err error) {
	request := requestID(u.Request)
	if lead := h.localLeader(u.Group); lead != nil && lead.term == u.Term {
		fenced, _ := runOnLoop(ctx, lead.l, func(*loop) bool { return lead.r.fenceRequest(lead.term, request) })
		if !fenced {
			return nil, false, ErrNotLeader
		}
	}
	lead, err := h.confirmLeadership(ctx, u.Group)
	if err != nil {
		return nil, false, err
	}
	if lead.term < u.Term {
		return nil, false, ErrNotLeader // a stale leader that has not yet learned of the newer term
	}
	result, known = lead.r.results.findRequest(request, u.Term, u.After, lead.r.applied.Load())
	return result, known, nil
}

// fenceRequest makes the leader reject a request from now on. It returns false if the command is
// still pending, too many requests are already fenced, or r is not the leader in the given term.
func (r *replica) fenceRequest(term uint64, request requestID) bool {
	if !r.isLeader() || r.hard.Term != term {
		return false
	}
	if !slices.Contains(r.fenced, request) {
		if len(r.fenced) == maxFencedRequests {
			return false
		}
		r.fenced = append(r.fenced, request)
	}
	return !slices.ContainsFunc(slices.Concat(r.awaiting, r.unindexed), func(p *proposal) bool { return parseRequestID(p.data) == request })
}

// findRequest searches the entries in (after, applied] for a request that was proposed in term. If
// known is true and result is nil, the command will never take effect.
func (c *resultCache) findRequest(request requestID, term, after, applied uint64) (result *metapb.Result, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for index := after + 1; index <= applied; index++ {
		e := c.ring[index%resultCacheSize]
		if e.at.Index != index {
			return nil, false // already evicted from the cache
		}
		if e.at.Term > term {
			break
		}
		if e.at.Term == term && e.request == request {
			return e.result, true
		}
	}
	return nil, true
}
