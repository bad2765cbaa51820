package diagnosticcmd

import (
	"strings"
	"testing"
	"time"

	"holdfast/cluster/operations"
	"holdfast/internal/trace"
)

func TestTraceLineKeepsUserTextOnOneLine(t *testing.T) {
	got := formatTraceEntry(&trace.Entry{
		Node: "n1", RequestID: "ID", Duration: 1234567, Status: 403, Error: "AccessDenied", Operation: "GetObject", User: "ann",
		MissingAction: "s3:GetObject", Phases: &trace.Phases{Authorization: 1234567}, Bucket: "b", Object: "k\n\x1b[2J\u202e",
	})
	want := `  n1  ID   1.23ms  403 AccessDenied  GetObject  ann  [denied s3:GetObject; authorization 1.23ms]  b/k\u000a\u001b[2J\u202e`
	if !strings.HasSuffix(got, want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestTraceSummaryNamesDriveWithMostWaiting(t *testing.T) {
	stream := `{"type":"nodes","nodes":["n1"]}
{"type":"request","status":200,"phases":{"drives_ns":2000000000,"slowest_drive":{"node":"n1","path":"/a"}}}
{"type":"request","status":200,"phases":{"drives_ns":3000000000,"slowest_drive":{"node":"n1","path":"/b"}}}
{"type":"dropped","dropped":9}
{"type":"request","status":503,"phases":{"drives_ns":2000000000,"slowest_drive":{"node":"n1","path":"/a"}}}
{"type":"end","code":"AccessDenied","message":"expired"}
`
	summary := traceSummary{drives: map[string]time.Duration{}}
	err := readTraceEvents(strings.NewReader(stream), func(_ []byte, e *operations.TraceEvent) error { summary.add(e); return nil })
	var out strings.Builder
	summary.print(&out)
	want := "\n3 requests, 1 failed, 9 more dropped. Total time: drives 7s (slowest n1:/a 4s).\n"
	if out.String() != want || err == nil || err.Error() != "the trace ended: expired" {
		t.Errorf("got %q, %v; want %q", out.String(), err, want)
	}
}
