package operations

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/audit"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/internal/trace"
	"holdfast/internal/wait"
)

func publishRequest(ctx context.Context, o *Operator, bucket string) {
	_, span := trace.Start(ctx)
	span.StartDriveCall(driveID(0, 1))()
	o.cfg.Traces.Publish(&trace.Request{Span: span, Audit: &audit.Entry{API: &audit.API{Bucket: bucket, StatusCode: 503}}})
}

func TestTraceCoversAllNodesAndNamesMissingOnes(t *testing.T) {
	v := newRPCCluster(t, 4)
	older := rpctest.New(t, nil) // has no Trace method
	older.Serve(t)
	v.peers[nodeID(2)], v.peers[nodeID(3)] = older.Address, ""
	missing := []MissingNode{{"node2", reasonOlder}, {"node3", reasonUnreachable}}
	traced := []string{"node0", "node1", "node4"}

	errDone := errors.New("done")
	var nodes []string
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	started := false
	err := v.operators[1].Trace(ctx, trace.Filter{Bucket: "wanted"}, func(events []TraceEvent) error {
		for _, e := range events {
			switch {
			case e.Type == TraceNodes && !started && slices.Equal(e.Nodes, traced) && slices.Equal(e.Missing, missing):
				started = true
				for _, o := range v.operators {
					publishRequest(ctx, o, "other")
					publishRequest(ctx, o, "wanted")
				}
			case e.Type == TraceRequest:
				if nodes = append(nodes, e.Node); e.Bucket != "wanted" || e.Phases.SlowestDrive.Name() != "node0:/mnt/b" {
					t.Errorf("bucket %s, slowest drive %s", e.Bucket, e.Phases.SlowestDrive.Name())
				}
			}
		}
		if len(nodes) >= len(traced) {
			return errDone
		}
		return nil
	})
	if slices.Sort(nodes); !errors.Is(err, errDone) || !slices.Equal(nodes, traced) {
		t.Fatalf("requests from %v, error %v; want requests from %v", nodes, err, traced)
	}
	for slices.ContainsFunc(v.operators, func(o *Operator) bool { return o.cfg.Traces.HasListeners() }) {
		if wait.Sleep(ctx, time.Millisecond) != nil {
			t.Fatal("a subscription outlived the trace")
		}
	}
	recent := v.operators[0].RecentRequests(ctx, &trace.Query{Filter: trace.Filter{Bucket: "other"}})
	if len(recent.Requests) != len(traced) || !slices.Equal(recent.Missing, missing) {
		t.Errorf("recent requests: %+v", recent)
	}
}

func TestTraceSessionExpiresWithoutPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sessions traceSessions
		var hub trace.Hub
		for i := range 3 {
			response, err := sessions.poll(t.Context(), &hub, &tracePoll{Session: "a"})
			if err != nil || response.Subscribed != (i == 0) {
				t.Fatalf("poll %d: %+v, %v", i, response, err)
			}
			time.Sleep(traceLease / 2)
		}
		time.Sleep(traceLease)
		if hub.HasListeners() {
			t.Error("the subscription outlived its lease")
		}
	})
}
