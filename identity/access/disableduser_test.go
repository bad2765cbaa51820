package access

import (
	"strings"
	"testing"
	"time"
)

// Release 0.5.0 disables a user by pausing the keys, and leaves the user's record unchanged.
func TestUserDisabledByOldReleaseGetsNoActiveKey(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	s := f.newStore(t)
	account := s.FirstAccount().ID
	first := f.createUser(t, s, account, "ann").AccessKey
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	record := must[*Entity](t)(s.state.Load().entity(account, User, "ann"))
	check(s.SetUserActive(ctx, account, "ann", false))
	check(s.transact(ctx, func(c *changeSet) error {
		c.put(tableUsers, documentName(account, "ann"), record)
		return nil
	}))

	_, _, createErr := s.CreateKey(ctx, account, "ann", nil, time.Time{})
	for _, err := range []error{createErr, s.SetKeyActive(ctx, account, "ann", first, true)} {
		if err == nil || !strings.Contains(err.Error(), "ann is disabled") {
			t.Errorf("got %v, want a report that the user is disabled", err)
		}
	}
	check(s.PutKey(ctx, account, "ann", KeySpec{AccessKey: "second", SecretKey: "my-own-secret"}))
	wantUsable := func(want bool) {
		t.Helper()
		for _, key := range []string{first, "second"} {
			if _, usable, err := s.Lookup(ctx, key); err != nil || usable != want {
				t.Errorf("Lookup(%s) = %t, %v; want %t", key, usable, err, want)
			}
		}
	}
	wantUsable(false)
	check(s.SetUserActive(ctx, account, "ann", true))
	wantUsable(true)
}
