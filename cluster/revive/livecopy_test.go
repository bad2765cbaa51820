package revive

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

type fakeCopy struct {
	fakeSources
	drives []replica.DriveSources
	local  []id.Drive
}

func (f *fakeCopy) Sources(context.Context) []replica.DriveSources { return f.drives }

func TestOnlyCompleteLiveCopyResumesWithoutConfirmation(t *testing.T) {
	for _, c := range []struct {
		name, want string // the source that is restored, or "hint"
		change     func(*fakeCopy)
	}{
		{"complete", "database", func(*fakeCopy) {}},
		{"held", "held", func(f *fakeCopy) { f.drives[0].HeldSince = time.Unix(20, 0) }},
		{"two holds", "hint", func(f *fakeCopy) { f.drives[0].HeldSince, f.drives[1].HeldSince = time.Unix(20, 0), time.Unix(30, 0) }},
		{"held, without its backup", "hint", func(f *fakeCopy) { f.drives[0].HeldSince = time.Unix(31, 0) }},
		{"held, with a database that was copied after its log", "ahead", func(f *fakeCopy) {
			ahead := storedCopy(replica.StoppedReplica, "ahead", 50)
			ahead.AheadOfLog = true
			f.drives[0].HeldSince, f.drives[0].Sources = time.Unix(20, 0), append(f.drives[0].Sources, ahead)
		}},
		{"another node acts", "", func(f *fakeCopy) { f.local = []id.Drive{{2}} }},
		{"an original", "hint", func(f *fakeCopy) { f.drives[1].LiveCopy = false }},
		{"a missing node", "hint", func(f *fakeCopy) { f.local = nil }},
		{"a missing voter", "hint", func(f *fakeCopy) { f.drives[0].Sources[0].Voters = []id.Drive{{1}, {3}} }},
		{"an unsearched drive", "hint", func(f *fakeCopy) { f.drives = f.drives[:1] }},
		{"no source", "hint", func(f *fakeCopy) { f.drives[0].Sources = nil }},
	} {
		synctest.Test(t, func(t *testing.T) {
			sources := []replica.Source{
				storedCopy(replica.SetAsideDatabase, "database", 40),
				storedCopy(replica.Backup, "earlier", 10), storedCopy(replica.Backup, "held", 20), storedCopy(replica.Backup, "later", 30),
			}
			for i := range sources {
				sources[i].Time = time.Unix(int64(sources[i].Index), 0)
			}
			f := &fakeCopy{local: []id.Drive{{1}}, drives: []replica.DriveSources{{Drive: id.Drive{1}, LiveCopy: true, Sources: sources}, {Drive: id.Drive{2}, LiveCopy: true}}}
			f.status = raftgroup.Status{Groups: make([]raftgroup.GroupStatus, 1), Drives: []raftgroup.DriveStatus{{Drive: id.Drive{1}}, {Drive: id.Drive{2}}}}
			c.change(f)
			var log strings.Builder
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			New(Config{
				Groups: f, Sources: f, View: func() *cluster.View { return &cluster.View{} }, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			}).ResumeLiveCopy(ctx, func() []id.Drive { return f.local })
			if c.name == "no source" && !strings.Contains(log.String(), "backup/") {
				t.Errorf("the log does not name the cause: %s", &log)
			}
			if strings.Contains(log.String(), "holdfast admin revive") {
				f.tried = append(f.tried, "hint")
			}
			if got := strings.Join(f.tried, " "); got != c.want {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
		})
	}
}

func TestCopyIsCompleteOnlyIfAllDrivesWereHeld(t *testing.T) {
	start := time.Unix(20, 0)
	for _, second := range []time.Time{{}, start} {
		held := storedCopy(replica.Backup, "held", 20)
		held.Time = start
		f := &fakeCopy{drives: []replica.DriveSources{
			{Drive: id.Drive{1}, LiveCopy: true, HeldSince: start, Sources: []replica.Source{held}}, {Drive: id.Drive{2}, LiveCopy: true, HeldSince: second},
		}}
		f.status = raftgroup.Status{Groups: make([]raftgroup.GroupStatus, 1), Drives: []raftgroup.DriveStatus{{Drive: id.Drive{1}}, {Drive: id.Drive{2}}}}
		l, err := New(Config{Groups: f, Sources: f, View: func() *cluster.View { return &cluster.View{} }}).FindLosses(t.Context())
		if err != nil || len(l.Lost) != 1 {
			t.Fatalf("FindLosses = %+v, %v", l, err)
		}
		if complete := l.isComplete(&l.Lost[0]); complete == second.IsZero() {
			t.Errorf("the second drive was held since %v; complete = %t", second, complete)
		}
	}
}
