package shardmove

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// flakyMetadata serves five pages of one record each. Starting at page first, each page fails the
// given number of times.
type flakyMetadata struct {
	Metadata
	first, times int
	failed       [5]int
}

func (m *flakyMetadata) Query(_ context.Context, _ uint32, q *metapb.Query) (*metapb.Answer, error) {
	page := len(q.GetScanRepair().After)
	if page >= m.first && m.failed[page] < m.times {
		m.failed[page]++
		return nil, kind.New(kind.Unavailable, "no leader")
	}
	return &metapb.Answer{Data: []*metapb.DataRecord{{DataId: make([]byte, page+1)}}, Truncated: page < 4}, nil
}

// A failed page is retried only if the scan has made progress and has no deadline.
func TestScanRetriesFailedPages(t *testing.T) {
	for name, row := range map[string]struct {
		flakyMetadata
		deadline, waits bool
		records         int64
	}{
		"each page fails twice": {flakyMetadata{first: 1, times: 2}, false, true, 5},
		"permanent failure":     {flakyMetadata{first: 2, times: 100}, false, true, 2},
		"first page fails":      {flakyMetadata{times: 1}, false, false, 0},
		"with deadline":         {flakyMetadata{first: 2, times: 1}, true, false, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, begin := t.Context(), time.Now()
			if row.deadline {
				var cancel func()
				ctx, cancel = context.WithTimeout(ctx, time.Minute)
				defer cancel()
			}
			n, err := EachRecord(ctx, &row.flakyMetadata, 1, RepairQueueQuery, func(*metapb.DataRecord) error { return nil })
			if n != row.records || (err == nil) != (n == 5) || (time.Since(begin) > 0) != row.waits {
				t.Errorf("%s: %d records after %s, %v", name, n, time.Since(begin), err)
			}
		})
	}
}
