package bootstrap_test

import (
	"strings"
	"testing"

	"holdfast/identity/access"
	"holdfast/internal/testsupport/storetest"
)

func TestFilePromotesOnlyCredentialsThatItLists(t *testing.T) {
	const (
		ann    = "access_keys: [{access_key: ann-key, secret_key_file: SECRET}]}\n"
		direct = "users:\n  ann: {policies: [ClusterViewer], " + ann
		group  = "groups:\n  ops: {policies: [ClusterViewer]}\nusers:\n  ann: {groups: [ops], " + ann
	)
	for name, c := range map[string]struct {
		file, user, key string
		isMember        bool
		problem         string
	}{
		"key of a user":       {direct, "ann", "planted", false, "access key planted"},
		"key of a new member": {group, "ann", "planted", false, "access key planted"},
		"key of a member":     {group, "ann", "planted", true, "access key planted"},
		"member":              {group, "eve", "planted", true, "member eve"},
		"secret":              {direct, "ann", "ann-key", false, "access key ann-key"},
	} {
		t.Run(name, func(t *testing.T) {
			s, ctx := storetest.New(t), t.Context()
			account := s.Access.FirstAccount().ID
			for kind, name := range map[access.Kind]string{access.User: c.user, access.Group: "ops"} {
				_, err := s.Access.Create(ctx, access.Entity{Kind: kind, Account: account, Name: name})
				must(t, err)
			}
			must(t, s.Access.PutKey(ctx, account, c.user, access.KeySpec{AccessKey: c.key, SecretKey: "a-known-secret"}))
			if c.isMember {
				must(t, s.Access.AddUserToGroup(ctx, account, "ops", c.user))
			}
			isAdministrator := func(accessKey string) bool {
				key, _, err := s.Access.Lookup(ctx, accessKey)
				must(t, err)
				return key.Who.(*access.Identity).IsAdministrator()
			}
			a, log := newApplier(s, writeSource(t, c.file, "the-secret-of-ann"))
			if a.Apply(ctx) || isAdministrator(c.key) || !strings.Contains(log.String(), c.problem) {
				t.Fatalf("want no promotion and a problem with %s:\n%s", c.problem, log)
			}
			if c.user != "ann" {
				must(t, s.Access.Delete(ctx, account, access.User, c.user, true))
			} else if c.key != "ann-key" {
				must(t, s.Access.DeleteKey(ctx, account, c.user, c.key))
			}
			if !a.Apply(ctx) || !isAdministrator("ann-key") {
				t.Errorf("no promotion after the correction:\n%s", log)
			}
		})
	}
}
