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

// collection holds one document per group, containing its cursor as JSON.
const collection = "lifecycle"

// phase identifies which part of a bucket is being scanned.
type phase string

const (
	versions phase = "versions"
	uploads  phase = "uploads"
	passed   phase = "" // the bucket is finished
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

// intervalIndex returns the number of whole intervals between the Unix epoch and at.
func number(at time.Time, interval time.Duration) int64 { return at.UnixNano() / int64(interval) }

// isDue reports whether a scan should start or continue now. A cursor dated in the future, left by
// a wrong clock, does not block scanning.
func (c *cursor) due(now time.Time, interval time.Duration) bool {
	return !c.Done || number(now, interval) != number(time.UnixMilli(c.BeganMs), interval)
}

// cursorDocumentName returns the name of the document that stores a group's cursor.
func documentName(group uint32) string { return fmt.Sprintf("group-%05d", group) }

// loadCursor reads the group's saved cursor. If it is missing or invalid, a new scan starts.
func (w *walk) resume(ctx context.Context) error {
	w.at, w.saved, w.savedAt, w.revision = cursor{}, "", w.cfg.Now(), 0
	all, _, err := documents.List(ctx, w.cfg.Metadata, collection, 0)
	if err != nil {
		return err
	}
	for _, d := range all {
		if d.Name != documentName(w.group) {
			continue
		}
		w.revision = d.Revision
		var at cursor
		if json.Unmarshal(d.Value, &at) == nil && (at.Phase == versions || at.Phase == uploads || at.Phase == passed) {
			w.at = at
		}
		w.saved = w.at.text()
	}
	w.resumed = true
	return nil
}

func (c cursor) text() string {
	b, _ := json.Marshal(c) // cannot fail for this type
	return string(b)
}

// saveCursor stores the cursor if it has changed, at most once per saveInterval. It returns
// errNotLeader on a conflict, which means that another leader has saved its own cursor.
func (w *walk) save(ctx context.Context) error {
	now := w.cfg.Now()
	text := w.at.text()
	if since := now.Sub(w.savedAt); text == w.saved || since >= 0 && since < w.cfg.saveEvery {
		return nil
	}
	w.savedAt = now // also rate-limits attempts while the system group is unavailable
	change := &metapb.DocumentChange{Collection: collection, Name: documentName(w.group), Value: []byte(text), IfRevision: w.revision, IfAbsent: w.revision == 0}
	revision, err := documents.Change(ctx, w.cfg.Metadata, change)
	switch {
	case kind.Is(err, kind.Conflict) || kind.Is(err, kind.Exists):
		return errNotLed
	case err != nil:
		w.cfg.Logger.Debug("cannot save lifecycle scan progress", "group", w.group, "error", err)
		return ctx.Err()
	}
	w.saved, w.revision = text, revision
	return nil
}
