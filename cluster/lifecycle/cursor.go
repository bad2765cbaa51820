package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// collection is the name of the document collection that stores each group's cursor as JSON.
const collection = "lifecycle"

// phase identifies which part of a bucket is being scanned.
type phase string

const (
	phaseVersions phase = "versions"
	phaseUploads  phase = "uploads"
	phaseDone     phase = "" // the bucket is finished
)

// cursor records the progress of a group's scan.
type cursor struct {
	BeganMs int64  `json:"began_ms"` // Unix milliseconds
	Done    bool   `json:"done"`     // the scan is complete
	Bucket  string `json:"bucket,omitempty"`
	ID      []byte `json:"id,omitempty"` // bucket ID, which changes if the bucket is recreated
	Phase   phase  `json:"phase,omitempty"`
	Key     string `json:"key,omitempty"` // last key whose versions or uploads were all processed
}

// intervalIndex returns the number of whole intervals between the Unix epoch and t.
func intervalIndex(t time.Time, interval time.Duration) int64 {
	return t.UnixNano() / int64(interval)
}

// isDue reports whether a scan should start or continue now. An incorrect clock may have recorded a
// start time in the future. Such a start time does not prevent a new scan.
func (c *cursor) isDue(now time.Time, interval time.Duration) bool {
	return !c.Done || intervalIndex(now, interval) != intervalIndex(time.UnixMilli(c.BeganMs), interval)
}

// cursorDocumentName returns the name of the document that stores a group's cursor.
func cursorDocumentName(group uint32) string { return fmt.Sprintf("group-%05d", group) }

// loadCursor reads the group's saved cursor. If the cursor is missing or invalid, a new scan
// starts.
func (g *groupScan) loadCursor(ctx context.Context) error {
	g.cursor, g.saved, g.savedAt, g.revision = cursor{}, "", g.cfg.Now(), 0
	all, _, err := documents.List(ctx, g.cfg.Metadata, collection, 0)
	if err != nil {
		return err
	}
	for _, d := range all {
		if d.Name != cursorDocumentName(g.group) {
			continue
		}
		g.revision = d.Revision
		var at cursor
		if json.Unmarshal(d.Value, &at) == nil && (at.Phase == phaseVersions || at.Phase == phaseUploads || at.Phase == phaseDone) {
			g.cursor = at
		}
		g.saved = g.cursor.encode()
	}
	g.resumed = true
	return nil
}

func (c cursor) encode() string {
	b, _ := json.Marshal(c) // cannot fail for this type
	return string(b)
}

// saveCursor stores the cursor if it has changed, at most once per saveInterval. It returns
// errNotLeader if another leader has saved a cursor in the meantime.
func (g *groupScan) saveCursor(ctx context.Context) error {
	now := g.cfg.Now()
	text := g.cursor.encode()
	if since := now.Sub(g.savedAt); text == g.saved || since >= 0 && since < g.cfg.saveInterval {
		return nil
	}
	g.savedAt = now // also rate-limits attempts while the system group is unavailable
	change := &metapb.DocumentChange{Collection: collection, Name: cursorDocumentName(g.group), Value: []byte(text), IfRevision: g.revision, IfAbsent: g.revision == 0}
	revision, err := documents.ApplyChanges(ctx, g.cfg.Metadata, change)
	switch {
	case kind.Is(err, kind.Conflict) || kind.Is(err, kind.Exists):
		return errNotLeader
	case err != nil:
		g.cfg.Logger.Debug("cannot save lifecycle scan progress", "group", g.group, "error", err)
		return ctx.Err()
	}
	g.saved, g.revision = text, revision
	return nil
}
