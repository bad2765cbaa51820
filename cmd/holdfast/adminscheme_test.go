package main

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"holdfast/cluster/operations"
	"holdfast/internal/testsupport/clitest"
)

// PlanScheme reports that any scheme but 8+4 is weaker than the current one.
func (f *fakeCluster) PlanScheme(_ context.Context, scheme string) (operations.SchemePlan, error) {
	outlook := func(scheme string, drives, replicas int, usable int64) operations.SchemeOutlook {
		may := operations.MayFail{Drives: operations.Tolerance{Reads: drives, Writes: drives}, Nodes: &operations.Tolerance{Reads: 2, Writes: 1}}
		return operations.SchemeOutlook{Scheme: scheme, MayFail: may, Replicas: replicas, UsableBytes: usable, UsableFreeBytes: usable - 2<<40}
	}
	return operations.SchemePlan{
		Changed: true, Layout: 412, Weaker: scheme != "8+4", Before: outlook("5+3", 3, 7, 5<<40), After: outlook(scheme, 4, 9, 6<<40),
		Count: 12_000, Bytes: 2 << 40, WriteBytes: 3 << 40, TemporaryBytes: 17 << 30, EtaSeconds: 12_288, Warnings: []string{"data movement is paused"},
	}, nil
}

func (f *fakeCluster) SetScheme(ctx context.Context, scheme string, allowWeaker bool) (operations.SchemePlan, error) {
	plan, _ := f.PlanScheme(ctx, scheme)
	if plan.Weaker && !allowWeaker {
		return plan, &operations.RejectedError{Code: operations.CodeLowerTolerance, Reason: "weaker"}
	}
	_, err := f.recordCall("scheme %s", scheme)
	return plan, err
}

func (f *fakeCluster) SetFullWidth(_ context.Context, full bool) (operations.Settings, error) {
	_, err := f.recordCall("full width %t", full)
	return operations.Settings{FullWidth: full}, err
}

// reencodingStatus returns the status of a cluster that has left objects to re-encode to 8+4.
func reencodingStatus(left int64) *operations.Status {
	s := clitest.HealthyStatus()
	s.Scheme, s.Schemes = "8+4", &operations.SchemeStatus{
		Done: left == 0, Counted: true, LeftCount: left, LeftBytes: left << 20, BytesPerSecond: 96 << 20, EtaSeconds: left / 64, Replicas: 9,
		Data: []operations.SchemeData{
			{Scheme: "5+3", State: operations.DataOld, Count: left, Bytes: left << 20, StoredBytes: left << 20 * 8 / 5},
			{Scheme: "8+4", State: operations.DataCurrent, Count: 1024, Bytes: 1 << 30, StoredBytes: 3 << 29},
		},
	}
	return s
}

func TestSchemeCommands(t *testing.T) {
	f := &fakeCluster{status: func(int) *operations.Status { return reencodingStatus(6400) }}
	startFakeAdminServer(t, f)
	for _, c := range []struct {
		args  string
		code  int
		calls []string
		want  string
	}{
		{"set 8+4 --dry-run", 0, nil, "no changes were made"},
		{"set 8+4", 0, []string{"scheme 8+4"}, "The scheme is now 8+4."},
		{"set 4+1", 1, nil, "add --yes to confirm"},
		{"set 4+1 --json", 1, nil, `"code":"LowerTolerance"`},
		{"set 4 + 1 --yes", 0, []string{"scheme 4 + 1"}, "The scheme is now"},
		{"set 4+1 --yes --wait", 1, []string{"scheme 4+1"}, "concurrent change to 8+4"},
		{"width Full", 0, []string{"full width true"}, "all objects use the whole scheme"},
		{"width by-size", 0, []string{"full width false"}, "fewer data shards"},
		{"width off", 1, nil, `must be by-size or full, got "off"`},
	} {
		f.calls = nil
		code, out, errs := runAdmin(t, strings.Fields("scheme "+c.args)...)
		if code != c.code || !slices.Equal(f.calls, c.calls) || !strings.Contains(out+errs, c.want) {
			t.Errorf("%s: exit %d, calls %q\n%s%s", c.args, code, f.calls, out, errs)
		}
	}
	if _, out, _ := runAdmin(t, "scheme", "set", "8+4", "--json"); !json.Valid([]byte(out)) {
		t.Errorf("--json printed %s", out)
	}
	_, plan, _ := runAdmin(t, "scheme", "set", "8+4", "--dry-run")
	_, status, _ := runAdmin(t, "scheme", "status")
	checkGolden(t, "scheme", plan+"\n"+status)
}

func TestSchemeWaitIgnoresAStaleStatus(t *testing.T) {
	stale := reencodingStatus(0)
	stale.Layout, stale.Scheme = 411, "5+3"
	statuses := []*operations.Status{stale, reencodingStatus(6400), reencodingStatus(0)}
	startFakeAdminServer(t, &fakeCluster{status: func(n int) *operations.Status { return statuses[min(n, len(statuses))-1] }})
	code, out, errs := runAdmin(t, "scheme", "set", "8+4", "--wait")
	if code != 0 || !strings.Contains(out, "about 1 min 40 s left\nAll data is re-encoded") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}

func TestSchemeWaitFailsIfOnlyLostDataIsLeft(t *testing.T) {
	stuck := reencodingStatus(2)
	stuck.Schemes.Failed, stuck.Repair.LostData = 2, 2
	statuses := []*operations.Status{stuck, reencodingStatus(0)}
	startFakeAdminServer(t, &fakeCluster{status: func(n int) *operations.Status { return statuses[min(n, len(statuses))-1] }})
	if code, out, errs := runAdmin(t, "scheme", "set", "8+4", "--wait"); code != 1 || !strings.Contains(errs, "cannot re-encode 2 objects or parts") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}
