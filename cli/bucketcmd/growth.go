package bucketcmd

import (
	"context"
	"fmt"
	"time"

	"holdfast/api/admin"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/growth"
)

// UsageGrowth describes how the stored data has grown since the oldest daily sample of the past
// month.
type UsageGrowth struct {
	Since  time.Time `json:"since"`
	Bytes  int64     `json:"bytes"`
	PerDay int64     `json:"bytes_per_day"`
	// FullAt is the projected time at which the cluster fills up. It is nil if that time is unknown
	// or far in the future.
	FullAt *time.Time   `json:"full_at,omitempty"`
	Days   []growth.Day `json:"days"`
}

// fetchGrowth computes the growth since the oldest daily sample. It stores the growth of each row
// in that row, and returns the growth of the whole cluster. It returns nil if there is less than a
// day of history, or if prefix selects a subset of the buckets.
func fetchGrowth(ctx context.Context, s *session.Session, rows []UsageRow, prefix string) (*UsageGrowth, error) {
	history, err := admin.GetUsageDays.Call(ctx, s.Client, admin.None{})
	if session.IsNotFound(err) { // the server runs an older release
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	now := growth.Day{At: time.Now().UTC()}
	for i := range rows {
		now.Bytes += rows[i].Bytes
	}
	if len(history.Days) == 0 || now.At.Sub(history.Days[0].At) < 24*time.Hour {
		return nil, nil
	}
	oldest := &history.Days[0]
	for i := range rows {
		if had, ok := oldest.BucketBytes(rows[i].Bucket); ok {
			n := rows[i].Bytes - had
			rows[i].Growth = &n
		}
	}
	if prefix != "" {
		return nil, nil
	}
	status, err := admin.GetStatus.Call(ctx, s.Client, admin.None{})
	if err != nil {
		return nil, err
	}
	if status.Capacity.Offline == 0 {
		now.Capacity = growth.Capacity{Usable: status.Capacity.Usable, Free: status.Capacity.UsableFree}
	}
	g := &UsageGrowth{Since: oldest.At, Bytes: now.Bytes - oldest.Bytes, Days: history.Days}
	var full time.Time
	if g.PerDay, full = growth.Rate(oldest, &now); !full.IsZero() {
		g.FullAt = &full
	}
	return g, nil
}

func formatGrowth(n *int64) string {
	switch {
	case n == nil:
		return "-"
	case *n < 0:
		return "-" + display.Bytes(-*n)
	}
	return "+" + display.Bytes(*n)
}

func (g *UsageGrowth) print(w *display.Screen) {
	if g == nil {
		return
	}
	text := fmt.Sprintf("\nGrowth since %s: %s, %s per day.", g.Since.Local().Format(time.DateOnly), formatGrowth(&g.Bytes), formatGrowth(&g.PerDay))
	if g.FullAt != nil {
		text += fmt.Sprintf(" At this rate, the cluster will be full around %s.", g.FullAt.Local().Format(time.DateOnly))
	}
	fmt.Fprintln(w, text)
}
