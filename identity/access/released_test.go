//go:build integration

package access

import (
	"crypto/ecdh"
	"crypto/hpke"
	"strings"
	"testing"

	"holdfast/scripts/stored/set"
)

// TestReleasedExportsImport checks that exports created by released versions can be imported.
func TestReleasedExportsImport(t *testing.T) {
	key := &Importer{must[hpke.PrivateKey](t)(hpke.DHKEM(ecdh.X25519()).NewPrivateKey(set.ExportKey()))}
	exports := 0
	for _, path := range must[[]string](t)(set.Find("../../cmd/holdfast/testdata/released")) {
		released := must[*set.Set](t)(set.Open(path, t.TempDir()))
		if released.Export == nil {
			continue
		}
		exports++
		ctx, s := t.Context(), newFixture(t).newStore(t)
		got := must[*ImportResult](t)(s.Import(ctx, key, released.Export, ImportOptions{}))
		administrators := 0
		for _, name := range []string{"viewer", "operator"} {
			if key, ok := released.Identities[name]; ok {
				administrators++
				if level := lookupIdentity(t, s, key.AccessKey).adminLevel(); level != "none" {
					t.Errorf("%s: imported %s has admin level %s, want none", path, name, level)
				}
			}
		}
		if got.Accounts != 2 || got.Users != 2+administrators || got.Groups != 1 || got.Roles != 2 || got.Policies != 1 || got.Providers != 1 ||
			got.Keys != 5+administrators || len(got.Notes) > administrators {
			t.Errorf("%s: imported %+v", path, got)
		}
		for name, active := range map[string]bool{"alice": true, "bob": true, "research": true, "off": false} {
			want := released.Identities[name]
			c, ok, err := s.Lookup(ctx, want.AccessKey)
			if err != nil || ok != active || ok && c.SecretKey != want.SecretKey {
				t.Errorf("%s: key of %s: found %t, want %t with the released secret; error: %v", path, name, ok, active, err)
			}
		}
		first := s.FirstAccount().ID
		alice := must[*Entity](t)(s.Get(ctx, first, User, "alice"))
		bob := must[*Entity](t)(s.Get(ctx, first, User, "bob"))
		if len(alice.Inline) != 1 || len(alice.Attached) != 1 || len(bob.Groups) != 1 {
			t.Errorf("%s: policies or groups are missing: %+v, %+v", path, alice, bob)
		}
		role := must[*Entity](t)(s.Get(ctx, first, Role, "auditor"))
		if arn := "arn:aws:iam::" + first + ":user/staff/alice"; !strings.Contains(role.Trust, arn) || role.TrustIDs[arn] != alice.ID {
			t.Errorf("%s: the role does not trust %s: %+v", path, arn, role)
		}
	}
	if exports == 0 {
		t.Fatal("no released set has an export")
	}
}
