package access

import (
	"testing"
	"time"
)

// Release 0.3.0 issued root sessions for up to a week, and still does during a rolling upgrade.
func TestWeekLongRootTokenExpiresAfter36Hours(t *testing.T) {
	s := newFixture(t).newStore(t)
	latest := s.cfg.Now().Add(36*time.Hour + time.Minute)
	session, err := s.issueSession(claims{Account: s.FirstAccount().ID, ParentKey: s.cfg.Root.User, ParentMAC: s.root.secretMAC}, 7*24*time.Hour, 0)
	if err != nil {
		t.Fatal(err)
	}
	c, err := s.lookupSession(t.Context(), session.AccessKey, session.SessionToken)
	if err != nil {
		t.Fatal(err)
	}
	if c.Expires.After(latest) {
		t.Errorf("session expires at %v, want before %v", c.Expires, latest)
	}
}
