package budget

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/audit"
	"holdfast/internal/trace"
)

func TestWaitCountsAsMemoryPhase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Config{Bytes: 1, MaxWait: 3 * time.Second})
		b.ForceAcquire(1)
		ctx, span := trace.Start(t.Context())
		if b.Acquire(ctx, 1) == nil {
			t.Fatal("the budget was exceeded")
		}
		var hub trace.Hub
		hub.Publish(&trace.Request{Span: span, Audit: &audit.Entry{API: &audit.API{StatusCode: 503}}})
		if entries, _ := hub.Recent(&trace.Query{}); entries[0].Phases.Memory != 3*time.Second {
			t.Errorf("phases: %s", entries[0].Phases)
		}
	})
}
