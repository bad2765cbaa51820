package metabackup

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/internal/rpc"
	"holdfast/proto/metapb"
)

// maxHoldDuration limits a hold, because it delays the erasure of deleted data.
const maxHoldDuration = 7 * 24 * time.Hour

// Hold describes a period in which no shard is deleted or moved. Its JSON encoding is a stable interface.
type Hold struct {
	ID      string    `json:"id"`
	Started time.Time `json:"started"`
	Expires time.Time `json:"expires"`
	// Backup is the time of the hold's metadata backup, as in Request.
	Backup time.Time `json:"backup,omitzero"`
	// Ready is set once the hold's metadata backup is complete, and the drives may be copied.
	Ready bool `json:"ready"`
	// Ended is the reason why the hold has ended, or "" while it is in effect.
	Ended string `json:"ended,omitempty"`
	// Kept is set if the hold was in effect on all drives until EndHold ended it.
	Kept bool `json:"kept,omitempty"`
	// Interrupted is set if the node has started with drives that crashed, or were copied, during the
	// hold. Restored is set if all of these drives have returned to the start of the hold.
	Interrupted bool `json:"interrupted,omitempty"`
	Restored    bool `json:"restored,omitempty"`
	// Drives lists the directories to copy, as NODE:PATH. The status omits it.
	Drives []string `json:"drives,omitempty"`
}

// IsActive reports whether h is a hold that has not ended. h may be nil.
func (h *Hold) IsActive() bool { return h != nil && h.ID != "" && h.Ended == "" }

// holdCall is a request to change or report a node's hold.
type holdCall struct {
	ID       string        `json:"id"`
	Duration time.Duration `json:"duration,omitempty"` // starts the hold
	Backup   time.Time     `json:"backup,omitzero"`
	Ready    bool          `json:"ready,omitempty"`
	End      string        `json:"end,omitempty"` // ends the hold with this reason
	Kept     bool          `json:"kept,omitempty"`
	Restore  bool          `json:"restore,omitempty"`
}

// BeginHold starts a hold on all storage nodes, and then a metadata backup. The caller chooses the ID,
// so that it can retry. It must wait for the backup and call ConfirmHold, or call EndHold after any error.
func (j *Job) BeginHold(ctx context.Context, holdID string, d time.Duration) (Hold, error) {
	if !regexp.MustCompile(`^[\w.-]{1,128}$`).MatchString(holdID) {
		return Hold{}, kind.New(kind.InvalidArgument, "the ID of a hold must be 1 to 128 letters, digits, dots or hyphens, got %q", holdID)
	}
	if d < time.Second || d > maxHoldDuration {
		return Hold{}, kind.New(kind.InvalidArgument, "a hold must expire after 1 second to 7 days, got %s", d)
	}
	if other := j.callHolds(ctx, holdCall{}).latest(); other.IsActive() && other.Interrupted {
		return Hold{}, kind.New(kind.Conflict, `an earlier backup was interrupted, and its check has not finished; see "holdfast admin status", or abandon it with "holdfast admin backup end %s"`,
			plaintext.ShellWord(other.ID, "ID"))
	} else if other.IsActive() && other.ID != holdID {
		return Hold{}, kind.New(kind.Conflict, `another backup has been running since %s; wait for it, or abandon it with "holdfast admin backup end %s"`,
			other.Started.Format(time.RFC3339), plaintext.ShellWord(other.ID, "ID"))
	}
	if h, err := j.callHolds(ctx, holdCall{ID: holdID, Duration: d}).verify(holdID); err != nil || h.Ready {
		return h, err
	}
	request, err := j.Start(ctx)
	if err != nil {
		return Hold{}, err
	}
	return j.callHolds(ctx, holdCall{ID: holdID, Backup: request.Time}).verify(holdID)
}

// ConfirmHold marks a hold as ready. Until it ends, no metadata backup is written or deleted, because a
// later backup could reference shards that the copy lacks.
func (j *Job) ConfirmHold(ctx context.Context, holdID string) (Hold, error) {
	h, err := j.callHolds(ctx, holdCall{}).verify(holdID)
	if err != nil {
		return Hold{}, err
	}
	if err := j.checkBackups(ctx, h.Backup); err != nil {
		return Hold{}, err
	}
	return j.callHolds(ctx, holdCall{ID: holdID, Backup: h.Backup, Ready: true}).verify(holdID)
}

// checkBackups returns an error unless every group has a backup that is not older than since.
func (j *Job) checkBackups(ctx context.Context, since time.Time) error {
	inv := j.collect(ctx)
	for group := range j.cfg.Groups.Groups() + 1 {
		if since.IsZero() || inv.newest(group).Time.Before(since) {
			return kind.New(kind.InvalidArgument, "group %d has no new metadata backup on the reachable drives", group)
		}
	}
	return nil
}

// CheckHold returns an error unless a hold is ready, and all drives have kept it without interruption.
// name is the hold's ID, or the part before its last dot. The error has kind.Conflict if the hold was
// kept, but has already been ended. An interrupted hold has a new ID, which no job can know, and is
// returned without an error.
func (j *Job) CheckHold(ctx context.Context, name string) (Hold, error) {
	return j.callHolds(ctx, holdCall{}).check(name)
}

// EndHold ends a hold, which name selects as for CheckHold. A node that does not respond ends the hold
// when it next reaches another node.
func (j *Job) EndHold(ctx context.Context, name string) {
	all := j.callHolds(ctx, holdCall{})
	h, err := all.check(name)
	j.callHolds(ctx, holdCall{ID: all.resolve(name), Kept: err == nil && !h.Interrupted, End: "the hold was ended at " + j.cfg.Now().UTC().Format(time.RFC3339)})
}

// RestoreHold makes all drives return to the start of an interrupted hold. They go offline, and set their
// metadata aside when their nodes restart.
func (j *Job) RestoreHold(ctx context.Context, holdID string) (Hold, error) {
	h, err := j.callHolds(ctx, holdCall{}).verify(holdID)
	if err != nil {
		return Hold{}, err
	}
	if !h.Interrupted {
		return Hold{}, kind.New(kind.InvalidArgument, "hold %s was not interrupted; to return to its start, restore its copy", holdID)
	}
	if _, anyLost := j.cfg.CheckObjects(ctx); !anyLost {
		return Hold{}, kind.New(kind.InvalidArgument, `no object is known to be unreadable, so there is no reason to undo the changes since the start of the hold; `+
			`to check all objects, run "holdfast admin scrub --wait"`)
	}
	view := j.cfg.View()
	for d := range neededDriveIDs(view) {
		if found, _ := locate(view, d); found == nil || !found.Alive {
			return Hold{}, kind.Wrap(kind.InvalidArgument, errOffline, "drive %s", d)
		}
	}
	if err := j.checkBackups(ctx, h.Backup); err != nil {
		return Hold{}, err
	}
	if h, err = j.callHolds(ctx, holdCall{ID: holdID, Restore: true}).verify(holdID); err != nil {
		return Hold{}, fmt.Errorf("some drives may have gone offline; restart all nodes, and repeat the command: %w", err)
	}
	return h, nil
}

// nodeHold is a node's response to a holdCall.
type nodeHold struct {
	Hold
	node string
	err  error
}

type nodeHolds []nodeHold

// neededDrives returns the drives of a node that a copy of the cluster must include.
func neededDrives(view *cluster.View, node id.Node) []cluster.DriveView {
	return slices.DeleteFunc(slices.Clone(view.Drives), func(d cluster.DriveView) bool {
		return d.Node != node || d.State == metapb.Drive_RETIRED || d.State == metapb.Drive_GONE && (d.Removed || !d.Alive)
	})
}

// neededDriveIDs returns the needed drives of all nodes.
func neededDriveIDs(view *cluster.View) map[id.Drive]bool {
	all := map[id.Drive]bool{}
	for _, n := range view.Nodes {
		for _, d := range neededDrives(view, n.ID) {
			all[d.ID] = true
		}
	}
	return all
}

// callHolds calls every node that has needed drives, even if it appears to be offline.
func (j *Job) callHolds(ctx context.Context, c holdCall) (all nodeHolds) {
	view := j.cfg.View()
	nodes := slices.DeleteFunc(slices.Clone(view.Nodes), func(n cluster.NodeView) bool { return len(neededDrives(view, n.ID)) == 0 })
	timeout := 2 * scanTimeout
	if c.Duration > 0 {
		timeout = driveTimeout
	}
	for _, r := range rpc.CallAll(ctx, nodes, timeout, func(ctx context.Context, n cluster.NodeView) (*Report, error) {
		return j.callNode(ctx, &n, &call{Op: opList, Hold: &c})
	}) {
		h := nodeHold{node: r.Peer.Name}
		switch {
		case r.Err != nil && !kind.Is(r.Err, kind.NotImplemented):
			h.err = kind.Wrap(kind.Unavailable, r.Err, "node %s must be online, but did not respond", h.node)
		case r.Value == nil || r.Value.Hold == nil:
			h.err = kind.New(kind.InvalidArgument, "node %s must be upgraded to release 0.6.0 or later", h.node)
		default:
			h.Hold = *r.Value.Hold
		}
		all = append(all, h)
	}
	return all
}

// latest returns the active hold, or else the hold that started last.
func (all nodeHolds) latest() (latest Hold) {
	for _, h := range all {
		if h.IsActive() || !latest.IsActive() && h.Started.After(latest.Started) {
			latest = h.Hold
		}
	}
	return latest
}

// resolve returns the ID of the hold that a name selects; see CheckHold.
func (all nodeHolds) resolve(name string) string {
	latest := all.latest().ID
	if dot := strings.LastIndexByte(latest, '.'); dot > 0 && latest[:dot] == name {
		return latest
	}
	return name
}

// check implements CheckHold.
func (all nodeHolds) check(name string) (Hold, error) {
	holdID := all.resolve(name)
	for _, h := range all {
		if h.ID == holdID && h.Kept {
			return Hold{}, kind.New(kind.Conflict, "%s, and had been kept until then; a copy that finished earlier is complete", h.Ended)
		}
	}
	h, err := all.verify(holdID)
	if err == nil && !h.Ready {
		err = kind.New(kind.InvalidArgument, "the metadata backup at the start of the hold did not finish")
	}
	return h, err
}

// interruption returns the reason why a node that responded does not keep a hold, or "".
func (all nodeHolds) interruption(holdID string) (reason string) {
	for _, h := range all {
		if h.ID == holdID && h.Ended != "" {
			return h.Ended
		} else if h.err == nil && h.ID != holdID {
			reason = fmt.Sprintf("node %s has no hold %s: the node has restarted or joined, or another backup has started", h.node, holdID)
		}
	}
	return reason
}

// verify combines the responses, and returns an error unless every node keeps the hold.
func (all nodeHolds) verify(holdID string) (Hold, error) {
	if all.latest().ID == "" && !slices.ContainsFunc(all, func(h nodeHold) bool { return h.err != nil }) {
		return Hold{}, kind.New(kind.InvalidArgument, "there is no hold: none was started, or the nodes have restarted")
	}
	if other := all.latest(); other.IsActive() && !slices.ContainsFunc(all, func(h nodeHold) bool { return h.ID == holdID }) {
		cause := "check the name"
		if other.Interrupted {
			cause = "the nodes have restarted"
		}
		return Hold{}, kind.New(kind.InvalidArgument, "there is no hold %s, and the current hold is %s; %s", holdID, other.ID, cause)
	}
	if reason := all.interruption(holdID); reason != "" {
		return Hold{}, kind.New(kind.InvalidArgument, "%s", reason)
	}
	combined := all[0].Hold
	combined.Drives = nil
	for _, h := range all {
		if h.err != nil {
			return Hold{}, h.err
		}
		combined.Ready, combined.Drives = combined.Ready && h.Ready, append(combined.Drives, h.Drives...)
	}
	slices.Sort(combined.Drives)
	return combined, nil
}
