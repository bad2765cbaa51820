package s3

import (
	"encoding/json"
	"testing"
	"time"

	"holdfast/internal/audit"
	"holdfast/internal/kind"
)

// A user without permissions must not be able to cause lines that count as possible changes.
func TestAuditMarksFailureBeforeAuthorization(t *testing.T) {
	t.Parallel()
	log, err := audit.Open(audit.Config{Dir: t.TempDir(), Node: "n"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	b := newTestServer(t, func(c *Config) { c.Audit = log }).createDocsBucket()
	b.engine.fail = map[string]error{"Put": kind.New(kind.Timeout, "no response")}
	b.wantStatus(503, b.do("PUT", "/docs/k", "x"))

	b.engine.fail = map[string]error{"Bucket": kind.New(kind.Timeout, "no response"), "HeadBucket": kind.New(kind.Timeout, "no response")}
	b.wantStatus(503, b.deleteKeys("<Delete><Object><Key>k</Key></Object></Delete>"))

	for op, want := range map[string]bool{"PutObject": false, "DeleteObjects": true} {
		var found audit.SearchResult
		for deadline := time.Now().Add(time.Minute); len(found.Lines) == 0; time.Sleep(10 * time.Millisecond) {
			if found, err = log.Search(audit.Filter{Operation: op}); err != nil || time.Now().After(deadline) {
				t.Fatalf("no line for %s; error: %v", op, err)
			}
		}
		var e audit.Entry
		if err := json.Unmarshal(found.Lines[0], &e); err != nil {
			t.Fatal(err)
		}
		if e.NoEffect != want {
			t.Errorf("%s: want noEffect=%t, got %s", op, want, found.Lines[0])
		}
	}
}
