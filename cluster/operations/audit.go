package operations

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/proto/metapb"
)

// auditTimeout is the timeout for searching one node's audit files, which may be gigabytes in size.
const auditTimeout = 50 * time.Second

// AuditPage is a page of audit log entries from all nodes, newest first.
type AuditPage struct {
	Lines []json.RawMessage `json:"lines"`
	// More is set if there are older matching entries. To fetch them, repeat the search with
	// "until" set to the time of the last entry.
	More bool `json:"more"`
	// Complete is the time from which the searched logs are complete. Entries before that time may
	// have been discarded.
	Complete time.Time `json:"complete_since"`
	// ChangesComplete is like Complete, but considers only the entries that record changes.
	ChangesComplete time.Time `json:"changes_since,omitzero"`
	// Missing lists the nodes that did not respond, cannot apply the filter or have no audit log.
	Missing []string `json:"missing,omitempty"`
	// Disabled lists the nodes in Missing that are known to have no audit log.
	Disabled []string `json:"disabled,omitempty"`
}

// Audit searches the audit logs of all nodes.
func (o *Operator) Audit(ctx context.Context, filter audit.Filter) (AuditPage, error) {
	if filter.Limit <= 0 || filter.Limit > audit.MaxResults {
		filter.Limit = audit.MaxResults
	}
	var all []audit.SearchResult
	var missing, disabled []string
	if o.cfg.Audit == nil {
		missing, disabled = []string{o.localNodeName()}, []string{o.localNodeName()}
	} else {
		found, err := o.cfg.Audit.Search(filter)
		if err != nil {
			return AuditPage{}, kind.Wrap(kind.Unavailable, err, "operations: audit log search failed")
		}
		all = append(all, found)
	}
	search := func(ctx context.Context, n *cluster.NodeView) (audit.SearchResult, error) {
		return callNode[audit.SearchResult](ctx, o, n, methodAudit, filter)
	}
	for _, r := range rpc.CallAll(ctx, o.otherLiveNodes(), auditTimeout, search) {
		name := cmp.Or(r.Peer.Name, r.Peer.ID.String())
		if kind.Is(r.Err, kind.NotFound) {
			disabled = append(disabled, name)
		}
		if r.Err != nil || filter.WasIgnoredIn(&r.Value) { // the node is down, runs an older release, or has no audit log
			missing = append(missing, name)
		} else {
			all = append(all, r.Value)
		}
	}
	for _, n := range o.cfg.Layout.View().Nodes {
		if !n.Alive && !n.Local && n.ID != o.cfg.Node && !n.Removed && n.State != metapb.Node_GONE {
			missing = append(missing, cmp.Or(n.Name, n.ID.String()))
		}
	}
	page := mergeAuditResults(all, filter.Limit)
	slices.Sort(missing)
	slices.Sort(disabled)
	page.Missing, page.Disabled = missing, disabled
	return page, nil
}

func (o *Operator) localNodeName() string {
	for _, n := range o.cfg.Layout.View().Nodes {
		if n.ID == o.cfg.Node || n.Local {
			return n.Name
		}
	}
	return o.cfg.Node.String()
}

// searchLocalAudit searches this node's audit log on behalf of another node.
func (o *Operator) searchLocalAudit(filter *audit.Filter) (audit.SearchResult, error) {
	if o.cfg.Audit == nil {
		return audit.SearchResult{}, kind.New(kind.NotFound, "operations: this node has no audit log")
	}
	return o.cfg.Audit.Search(*filter)
}

// mergeAuditResults merges the entries from all nodes, newest first. If a node's result was
// truncated, all entries older than that node's last entry are left for the next page. This ensures
// that no entry is skipped.
func mergeAuditResults(results []audit.SearchResult, limit int) AuditPage {
	type line struct {
		at   time.Time
		text json.RawMessage
	}
	var lines []line
	var until time.Time
	page := AuditPage{Lines: []json.RawMessage{}}
	for _, found := range results {
		if found.Begins.After(page.Complete) {
			page.Complete = found.Begins
		}
		if since := cmp.Or(found.ChangesBegin, found.Begins); since.After(page.ChangesComplete) {
			page.ChangesComplete = since
		}
		var last time.Time
		for _, text := range found.Lines {
			var e struct {
				Time time.Time `json:"time"`
			}
			if json.Unmarshal(text, &e) == nil {
				lines, last = append(lines, line{e.Time, text}), e.Time
			}
		}
		if found.More && last.After(until) {
			until, page.More = last, true
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Or(b.at.Compare(a.at), bytes.Compare(a.text, b.text)) })
	for _, l := range lines {
		if len(page.Lines) == limit || l.at.Before(until) {
			page.More = true
			break
		}
		page.Lines = append(page.Lines, l.text)
	}
	return page
}
