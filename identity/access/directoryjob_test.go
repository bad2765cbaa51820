package access

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/jobstest"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// hangingMetadata blocks commands while hang is set, until release is closed.
type hangingMetadata struct {
	documents.Group
	hang    atomic.Bool
	release chan struct{}
}

func (m *hangingMetadata) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if m.hang.Load() {
		<-m.release
	}
	return m.Group.Apply(ctx, group, cmd)
}

// Each fault is reported either by the job or by DirectoryProblems, but not by both.
func TestRefreshJobStates(t *testing.T) {
	f, realNow := newDirectoryFixture(t), time.Now()
	inBubble := func(test func(m *hangingMetadata, after func(d time.Duration, want jobs.State, wantProblem string))) {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(realNow)) // the server's certificate must be valid
			s, metadata := f.newNode(), &hangingMetadata{Group: f.groups, release: make(chan struct{})}
			s.cfg.Metadata, s.cfg.Now = metadata, time.Now
			runner := jobs.New(jobstest.Leader(func(uint32) bool { return false }), slog.New(slog.DiscardHandler))
			go runner.Run(t.Context(), s.Jobs()...)
			test(metadata, func(d time.Duration, want jobs.State, wantProblem string) {
				t.Helper()
				time.Sleep(d)
				synctest.Wait()
				got, problems := runner.Statuses()[0], strings.Join(s.DirectoryProblems(), "\n")
				if got.State != want || !strings.Contains(problems, wantProblem) || wantProblem == "" && problems != "" {
					t.Errorf("after %s: %+v with problems %q, want %s with %q", d, got, problems, want, wantProblem)
				}
			})
		})
	}
	inBubble(func(m *hangingMetadata, after func(time.Duration, jobs.State, string)) {
		after(2*time.Minute, jobs.Idle, "")
		f.groups.FailCommands(func(*metapb.Command) error { return &kind.Error{Kind: kind.Full} })
		after(maxDirectoryAge+time.Minute, jobs.Failing, "")
		f.groups.FailCommands(nil)
		after(directoryProbeInterval, jobs.Idle, "")
		m.hang.Store(true)
		after(62*time.Minute, jobs.Stalled, "")
		close(m.release)
		after(2*time.Minute, jobs.Idle, "")
	})
	f.Stop()
	inBubble(func(_ *hangingMetadata, after func(time.Duration, jobs.State, string)) {
		after(2*time.Hour, jobs.Idle, "cannot use the LDAP server")
	})
}

func TestNoRefreshJobWithoutDirectory(t *testing.T) {
	if all := newFixture(t).newStore(t).Jobs(); len(all) != 0 {
		t.Errorf("got %d jobs, want none", len(all))
	}
}
