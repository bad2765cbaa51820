package operations

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"holdfast/cluster"
	"holdfast/cluster/rebalance"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// newChangeableCluster returns a cluster whose protocol level allows scheme changes.
func newChangeableCluster(t *testing.T, scheme string, replicas int, perNode ...int) (*fakeCluster, *Operator) {
	t.Helper()
	s, err := erasure.Parse(scheme)
	if err != nil {
		t.Fatal(err)
	}
	c := newFakeCluster(t, s, perNode)
	c.assignReplicas(replicas)
	c.allowSchemeChanges()
	return c, c.newOperator(func(cfg *Config) {
		cfg.Rebalance = &fakeWorker{progress: rebalance.Progress{Limit: 10, Surveyed: true}}
	})
}

// allowSchemeChanges raises the protocol level, and counts the data by scheme.
func (c *fakeCluster) allowSchemeChanges() {
	t := c.t
	layout, err := c.store.Query(t.Context(), meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range layout.Layout.Nodes {
		n.MinLevel, n.MaxLevel = uint32(release.Base), uint32(release.SchemeChanges)
		c.mustApply(&metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: n}}})
	}
	c.mustApply(&metapb.Command{Op: &metapb.Command_SetLevel{SetLevel: &metapb.SetLevel{IfLevel: uint32(release.Base), Level: uint32(release.SchemeChanges)}}})
	for group := uint32(1); group <= objectGroups; group++ {
		if _, err := c.store.Apply(t.Context(), group, &metapb.Command{Op: &metapb.Command_CountData{CountData: &metapb.CountData{}}}); err != nil {
			t.Fatal(err)
		}
	}
}

func mustSetScheme(t *testing.T, o *Operator, scheme string) SchemePlan {
	t.Helper()
	plan, err := o.SetScheme(t.Context(), scheme, true)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func TestPlanSchemeComparesToleranceAndCost(t *testing.T) {
	c, o := newChangeableCluster(t, "1+0", 1, 2, 2, 2)
	c.putObjectOn(driveID(0, 0))
	plan, err := o.PlanScheme(t.Context(), "4+2")
	if err != nil {
		t.Fatal(err)
	}
	before, after := plan.Before, plan.After
	if before.Replicas != 1 || before.MayFail.Drives != (Tolerance{}) || after.Replicas != 5 || after.MayFail.Drives != (Tolerance{2, 2}) || *after.MayFail.Nodes != (Tolerance{1, 1}) {
		t.Errorf("before %+v, after %+v", before, after)
	}
	// The object of 100 bytes is small, so it gets scheme 2+2. Three nodes write 10 bytes per second.
	if plan.Weaker || plan.Count != 1 || plan.Bytes != 100 || plan.WriteBytes != 200 || plan.TemporaryBytes != 100 || plan.EtaSeconds != 7 {
		t.Errorf("plan %+v", plan)
	}
	if want := int64(4 * (600 + 100/6)); after.UsableBytes != want || after.UsableFreeBytes != want-200/6*4 {
		t.Errorf("usable capacity %+v, want %d", after, want)
	}
	if v := c.View(); v.Scheme.String() != "1+0" || !v.SchemeSet.IsZero() {
		t.Errorf("the dry run changed the scheme to %s", v.Scheme)
	}
}

func TestSetSchemeRejections(t *testing.T) {
	for name, test := range map[string]struct {
		from, to string
		perNode  []int
		prepare  func(*fakeCluster)
		code     string
	}{
		"too few drives":            {"4+2", "8+4", []int{2, 2, 2}, nil, CodeTooFewDrives},
		"parity on two drives":      {"1+0", "1+1", []int{1, 1}, nil, CodeTooFewDrives},
		"less parity":               {"4+2", "5+1", []int{2, 2, 2}, nil, CodeLowerTolerance},
		"a node holds over m":       {"4+2", "7+2", []int{3, 3, 3}, nil, CodeLowerTolerance},
		"no data shards":            {"4+2", "0+2", []int{2, 2, 2}, nil, CodeInvalid},
		"writes would stop":         {"1+2", "2+4", []int{2, 2, 2}, func(c *fakeCluster) { c.kill(driveID(1, 0), driveID(1, 1), driveID(2, 0), driveID(2, 1)) }, CodeTooFewDrives},
		"the objects would not fit": {"4+2", "1+5", []int{2, 2, 2}, func(c *fakeCluster) { c.putSizedObjectOn(1200) }, CodeNoSpace},
		"no room for the first object": {"2+2", "4+2", []int{2, 2, 2}, func(c *fakeCluster) {
			c.putSizedObjectOn(1<<20, driveID(0, 0), driveID(0, 1), driveID(1, 0), driveID(2, 0))
			c.editView = func(v *cluster.View) {
				for i := range v.Drives {
					v.Drives[i].CapacityBytes, v.Drives[i].Status.TotalBytes, v.Drives[i].Status.FreeBytes = 1<<30, 1<<30, 1<<20
				}
			}
		}, CodeNoSpace},
		"a wider scheme needs the small drives": {"2+2", "4+2", []int{6}, func(c *fakeCluster) {
			c.putSizedObjectOn(1<<20, driveID(0, 0), driveID(0, 1), driveID(0, 2), driveID(0, 3))
			c.editView = func(v *cluster.View) {
				for i := range v.Drives {
					size := []int64{1 << 30, 1 << 10}[i/4]
					v.Drives[i].CapacityBytes, v.Drives[i].Status.TotalBytes, v.Drives[i].Status.FreeBytes = size, size, size/2
				}
			}
		}, CodeNoSpace},
	} {
		t.Run(name, func(t *testing.T) {
			c, o := newChangeableCluster(t, test.from, 5, test.perNode...)
			if test.prepare != nil {
				test.prepare(c)
			}
			_, err := o.SetScheme(t.Context(), test.to, false)
			if wantRejection(t, err, test.code); c.View().Scheme.String() != test.from {
				t.Errorf("the scheme changed to %s", c.View().Scheme)
			}
		})
	}
}

func TestSchemeChangesWaitForTheProtocolLevel(t *testing.T) {
	o := newFakeCluster(t, erasure.Scheme{K: 1, M: 2}, []int{2, 2, 2}).newOperator(nil)
	_, err := o.SetScheme(t.Context(), "4+2", true)
	wantRejection(t, err, CodeUnsupported)
	_, err = o.SetFullWidth(t.Context(), true)
	wantRejection(t, err, CodeUnsupported)
	if s := o.Status(t.Context()).Schemes; s != nil {
		t.Errorf("status has schemes %+v", s)
	}
}

func TestSetSchemeRechecksAfterAConcurrentDrain(t *testing.T) {
	c, o := newChangeableCluster(t, "2+2", 5, 2, 2, 2)
	c.before = func(*metapb.Command) {
		if _, err := o.DrainDrive(t.Context(), "node0:/mnt/a"); err != nil {
			t.Error(err)
		}
	}
	_, err := o.SetScheme(t.Context(), "4+2", true)
	wantRejection(t, err, CodeTooFewDrives)
}

func TestSettingTheSameSchemeAddsMissingReplicas(t *testing.T) {
	c, o := newChangeableCluster(t, "4+2", 3, 2, 2, 2)
	if s := o.Status(t.Context()).Schemes; s.Suggested != "4+2" || !s.Done {
		t.Errorf("before: %+v", s)
	}
	if plan := mustSetScheme(t, o, "4+2"); !plan.Changed || plan.Layout != c.View().Version {
		t.Errorf("plan %+v", plan)
	}
	if s := o.Status(t.Context()).Schemes; s.Done || s.Replicas != 5 || s.GroupsLeft != objectGroups+1 {
		t.Errorf("after: %+v", s)
	}
	if mustSetScheme(t, o, "4+2").Changed {
		t.Error("repeating the command changed the cluster")
	}
}

func TestStatusAndRemovalUseTheWeakestData(t *testing.T) {
	c, o := newChangeableCluster(t, "1+0", 1, 2, 2, 2)
	c.putObjectOn(driveID(0, 0))
	mustSetScheme(t, o, "3+2")
	c.assignReplicas(5)
	s := o.Status(t.Context())
	if want := []SchemeData{{"1+0", DataOld, 1, 100, 100}}; !slices.Equal(s.Schemes.Data, want) || s.Schemes.Done || s.Schemes.LeftBytes != 100 {
		t.Errorf("schemes %+v", s.Schemes)
	}
	if may := s.Redundancy.MayFail; may.Drives != (Tolerance{Reads: 0, Writes: 2}) || may.Nodes.Reads != 0 {
		t.Errorf("tolerance %+v, %+v", may.Drives, may.Nodes)
	}
	if pending, parity := o.SchemeTotals(t.Context()); pending != 100 || parity != 0 {
		t.Errorf("totals: %d bytes pending, parity %d", pending, parity)
	}
	if u := o.UpgradeStatus(t.Context()); u.MayStop {
		t.Error("a node may be stopped")
	}
	_, err := o.RemoveDrive(t.Context(), "node0:/mnt/a", true)
	wantRejection(t, err, CodeWouldLoseData)
}

// Data that awaits re-encoding is not rebalanced, so it can still be on the cluster's first nodes.
func TestPendingDataIsNotAssumedToBeSpread(t *testing.T) {
	c, o := newChangeableCluster(t, "4+2", 7, 2, 2, 2, 2, 2, 2, 2)
	c.putObjectOn(driveID(0, 0), driveID(0, 1), driveID(1, 0), driveID(1, 1), driveID(2, 0), driveID(2, 1))
	mustSetScheme(t, o, "8+4")
	c.countShapes()
	o = c.newReportingOperator(&fakeWorker{})
	if nodes := o.Status(t.Context()).Redundancy.MayFail.Nodes; nodes.Reads != 1 {
		t.Errorf("reads tolerate the loss of %d nodes, want 1", nodes.Reads)
	}
}

func TestSchemeWithoutDataDoesNotMakeDataUnreadable(t *testing.T) {
	c, o := newChangeableCluster(t, "4+2", 5, 2, 2, 2)
	c.putObjectOn()
	mustSetScheme(t, o, "5+1")
	c.kill(driveID(1, 0), driveID(1, 1))
	if drives := o.Status(t.Context()).Redundancy.MayFail.Drives; drives.Reads != 0 {
		t.Errorf("reads tolerate the loss of %d more drives, want 0", drives.Reads)
	}
}

func TestRemovalWaitsUntilTheSchemesOfAllDataAreKnown(t *testing.T) {
	c, o := newChangeableCluster(t, "2+2", 5, 2, 2, 2)
	mustSetScheme(t, o, "3+2")
	o = c.newOperator(func(cfg *Config) { cfg.Metadata = withoutSchemeUsage{c} })
	if _, err := o.RemoveDrive(t.Context(), "node0:/mnt/a", true); !kind.Is(err, kind.Unavailable) {
		t.Errorf("RemoveDrive = %v", err)
	}
	if s := o.Status(t.Context()).Schemes; s.Done || s.Counted {
		t.Errorf("schemes %+v", s)
	}
}

type withoutSchemeUsage struct{ *fakeCluster }

func (c withoutSchemeUsage) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if q.GetGetSchemeUsage() != nil {
		return nil, errUnavailable
	}
	return c.fakeCluster.Query(ctx, group, q)
}

func TestDrainWarnsAboutWiderDataAndFewerReplicas(t *testing.T) {
	c, o := newChangeableCluster(t, "4+2", 5, 2, 2, 2)
	c.putObjectOn()
	mustSetScheme(t, o, "1+2")
	change, err := o.DrainNode(t.Context(), "node2")
	if text := strings.Join(change.Warnings, "\n"); err != nil || !strings.Contains(text, "still has scheme 4+2") || !strings.Contains(text, "fewer than their 5 replicas") {
		t.Errorf("warnings %q, %v", text, err)
	}
	if may := c.newReportingOperator(&fakeWorker{}).Status(t.Context()).Redundancy.MayFail; may.Drives.Reads != 2 {
		t.Errorf("during the drain, tolerance is %+v", may.Drives)
	}
}

func TestThreeNodesKeepWritingWithANarrowerScheme(t *testing.T) {
	c, o := newChangeableCluster(t, "4+2", 5, 2, 2, 2)
	if s := c.newReportingOperator(&fakeWorker{}).Status(t.Context()); *s.Redundancy.MayFail.Nodes != (Tolerance{1, 1}) {
		t.Errorf("tolerance %+v", s.Redundancy.MayFail.Nodes)
	}
	c.kill([]id.Drive{driveID(2, 0), driveID(2, 1)}...)
	s := o.Status(t.Context())
	if text := strings.Join(s.Trouble, "\n"); s.Schemes.WriteScheme != "2+2" || strings.Contains(text, "writes fail") || s.Capacity.UsableFree != 2*600 {
		t.Errorf("schemes %+v, capacity %+v, problems:\n%s", s.Schemes, s.Capacity, text)
	}
}

func TestSuggestedScheme(t *testing.T) {
	for _, test := range []struct {
		scheme                  string
		replicas, nodes, drives int
		want                    string
	}{
		{"1+0", 1, 1, 1, ""}, {"1+0", 1, 1, 2, ""}, {"1+0", 1, 1, 4, "2+2"}, {"1+0", 1, 3, 1, "1+2"}, {"1+0", 1, 3, 2, "4+2"},
		{"4+2", 5, 3, 2, ""}, {"4+2", 5, 6, 2, "8+4"}, {"8+4", 9, 6, 2, ""}, {"1+2", 3, 12, 1, "9+3"}, {"9+3", 7, 12, 1, ""},
		{"10+2", 5, 12, 1, ""}, // deliberately cheaper than the default
		{"6+6", 11, 12, 1, ""}, // deliberately safer
	} {
		_, o := newChangeableCluster(t, test.scheme, test.replicas, slices.Repeat([]int{test.drives}, test.nodes)...)
		if s := o.Status(t.Context()).Schemes; s.Suggested != test.want {
			t.Errorf("%+v: suggested %q, which %s", test, s.Suggested, s.Benefit)
		} else if _, err := o.SetScheme(t.Context(), s.Suggested, false); s.Suggested != "" && err != nil {
			t.Errorf("%+v: the suggestion is rejected: %v", test, err)
		}
	}
}

func TestParseSchemeAcceptsSpaces(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := erasure.Scheme{K: rapid.IntRange(1, 16).Draw(t, "k"), M: rapid.IntRange(0, 16).Draw(t, "m")}
		format := rapid.SampledFrom([]string{"%d+%d", "%d %d", " %d + %d\r\n", "%d+ %d", "%d\u00a0+\u00a0%d"}).Draw(t, "format")
		if got, err := parseScheme(fmt.Sprintf(format, want.K, want.M)); got != want || err != nil {
			t.Fatalf("got %s, %v", got, err)
		}
	})
}

func FuzzParseScheme(f *testing.F) {
	for _, text := range []string{"8+4", "8 4", "", "+", "8", "1 2+3", "8+4+1", "EC:4", "-1+2", "300+1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := parseScheme(text)
		if err != nil {
			wantRejection(t, err, CodeInvalid)
		} else if again, err := parseScheme(s.String()); again != s || err != nil {
			t.Errorf("%q is parsed as %s, and then as %s, %v", text, s, again, err)
		}
	})
}

// A drain lowers the number of replicas, but a lost replica can only be replaced.
func TestForcedRemovalNeedsADriveForEachReplica(t *testing.T) {
	c, o := newChangeableCluster(t, "3+2", 5, 1, 1, 1, 1, 1)
	mustSetScheme(t, o, "2+2")
	c.kill(driveID(4, 0))
	_, err := o.RemoveDrive(t.Context(), "node4:/mnt/a", true)
	wantRejection(t, err, CodeTooFewDrives)
}
