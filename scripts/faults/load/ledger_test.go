package load

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func newTestLedger(t *testing.T) *Ledger {
	t.Helper()
	l, err := newLedger("bucket", 1)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

var (
	one, two = hashContent([]byte("one")), hashContent([]byte("two"))
	written  = outcome{result: succeeded}
	denied   = outcome{result: rejected, err: errors.New("412")}
	timedOut = outcome{result: indeterminate, mayStillApply: true, err: errors.New("timeout")}
	retried  = outcome{result: succeeded, mayStillApply: true}
)

func TestLedgerRequiresLastAckedWrite(t *testing.T) {
	for name, got := range map[string]state{"lost": absent, "stale": one, "wrong": hashContent([]byte("x"))} {
		l := newTestLedger(t)
		l.recordWrite("k", one, false, written)
		l.recordWrite("k", two, false, written)
		l.recordWrite("k", hashContent([]byte("x")), false, denied)
		if l.checkRead("", "k", two); len(l.Violations()) != 0 {
			t.Errorf("%s: reading the last acknowledged write was reported as a violation", name)
		}
		if l.checkRead("", "k", got); len(l.Violations()) != 1 {
			t.Errorf("%s: violation not detected", name)
		}
	}
}

func TestUnknownWriteBecomesFinalOnceRead(t *testing.T) {
	l := newTestLedger(t)
	l.recordWrite("k", one, false, written)
	if l.recordWrite("k", two, false, timedOut) {
		t.Error("key is still writable after a write with an unknown outcome")
	}
	l.checkRead("", "k", one)
	l.checkRead("", "k", two)
	if v := l.Violations(); len(v) != 0 {
		t.Errorf("both states must be valid until the new one is read: %v", v)
	}
	if l.checkRead("", "k", one); len(l.Violations()) != 1 {
		t.Error("reverting an observed write was not detected")
	}
}

func TestRetriedWriteRetiresKey(t *testing.T) {
	l := newTestLedger(t)
	if l.recordWrite("k", one, false, retried) {
		t.Error("key is still writable although an earlier attempt may be applied later")
	}
	if l.recordWrite("k", two, false, written) {
		t.Error("retired key became writable again")
	}
}

func TestCheckListing(t *testing.T) {
	l := newTestLedger(t)
	l.recordWrite("there", one, false, written)
	l.recordWrite("deleted", one, false, written)
	l.recordWrite("deleted", absent, false, written)
	l.recordWrite("doubtful", one, false, timedOut)
	known := l.summarizeKeys(func(string) bool { return true })
	for _, c := range []struct {
		listed []string
		want   string
	}{
		{[]string{"there"}, ""},
		{[]string{"there", "doubtful"}, ""},
		{nil, "exists but is not listed"},
		{[]string{"there", "deleted"}, "was deleted or never written"},
		{[]string{"there", "never"}, "was deleted or never written"},
	} {
		l.violations = nil
		listed := map[string]bool{}
		for _, k := range c.listed {
			listed[k] = true
		}
		l.checkListing("", known, listed)
		if got := strings.Join(l.violations, ""); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("listed %v: %q, want %q", c.listed, got, c.want)
		}
	}
}

func TestReportIncludesLatencyAndFailures(t *testing.T) {
	s := newStats()
	now := time.Now()
	for n := range 100 {
		s.recordOperation("get", now.Add(-time.Duration(n+1)*time.Millisecond), []string{"n1"}, written, false)
	}
	s.recordOperation("put", now.Add(-4*time.Second), []string{"n1 timeout", "n2"}, retried, false)
	// pinned to a faulty node, so not counted
	s.recordOperation("put", now.Add(-time.Minute), []string{"n1 timeout"}, timedOut, true)
	s.recordOperation("put", now, []string{"n1 timeout"}, timedOut, false)
	s.recordAttempt("put", attemptTimeout(), timedOut, &Front{Name: "n1"}, Healthy)
	s.recordAttempt("put", attemptTimeout(), timedOut, &Front{Name: "n2"}, Unresponsive)
	s.recordAttempt("put", attemptTimeout(), timedOut, &Front{Name: "n3"}, Partitioned)
	r := s.startPhase("next")
	if r.Longest < 4*time.Second || r.Longest > 30*time.Second {
		t.Errorf("Longest = %s, want about 4s", r.Longest)
	}
	if p := r.P99["get"]; p < 99*time.Millisecond || p > 30*time.Second {
		t.Errorf("p99 is %s", p)
	}
	if len(r.Failed) != 1 || !slices.Equal(r.Hung, []string{"put through n1", "put through n3"}) {
		t.Errorf("failed %v, hung %v", r.Failed, r.Hung)
	}
	if s.startPhase("").Operations != 0 {
		t.Error("new phase includes operations from the previous phase")
	}
}

func TestWorstConditionSince(t *testing.T) {
	f := NewFronts(ClientConfig{})
	x, err := f.Add("n1", "127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	f.SetCondition("n1", Unresponsive)
	f.SetCondition("n1", Healthy)
	if how := f.worstConditionSince(x, begin); how != Unresponsive {
		t.Errorf("request that overlaps an outage: condition = %v", how)
	}
	if how := f.worstConditionSince(x, time.Now()); how != Healthy {
		t.Errorf("request started after an outage: condition = %v", how)
	}
}
