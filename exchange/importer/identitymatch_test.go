package importer_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/exchange/importer"
	"holdfast/identity/access"
)

// importUsersFrom imports users from a fake MinIO export and returns the result and its notes.
func importUsersFrom(t *testing.T, to *store, files map[string]string, root string) (*importer.ImportedUsers, string) {
	t.Helper()
	from := newStore(t)
	from.serveExport(t, files)
	i := to.startImporter(t, &fakeLeader{})
	addSource(t, i, from)
	u, err := i.ImportUsers(t.Context(), "old", root)
	must(t, err)
	return u, strings.Join(u.Notes, "\n")
}

// accessKeys returns the access keys of a user in the first account. An empty name selects the
// root.
func (s *store) accessKeys(t *testing.T, user string) (names []string) {
	t.Helper()
	keys, err := s.Access.Keys(t.Context(), s.Access.FirstAccount().ID, user)
	must(t, err)
	for _, k := range keys {
		names = append(names, k.AccessKey)
	}
	return names
}

// TestImportAddsNoRootKeys checks that service accounts of the source's root never become local
// root keys, with or without --root.
func TestImportAddsNoRootKeys(t *testing.T) {
	for _, root := range []string{"", "rooter"} {
		to := newStore(t)
		_, notes := importUsersFrom(t, to, sampleExport(), root)
		if keys := to.accessKeys(t, ""); len(keys) > 0 {
			t.Errorf("with the root %q, the root here has the keys %v", root, keys)
		}
		if !strings.Contains(notes, "SERVICE2") != (root != "") || root == "" && !strings.Contains(notes, "--root") {
			t.Errorf("with the root %q, the notes are:\n%s", root, notes)
		}
		if root != "" && !slices.Equal(to.accessKeys(t, "rooter"), []string{"SERVICE2"}) {
			t.Errorf("the user %s has the keys %v", root, to.accessKeys(t, root))
		}
	}
}

// TestImportDisablesKeysOfDisabledUsers checks that the service accounts of a disabled user stay
// unusable, as they are in MinIO.
func TestImportDisablesKeysOfDisabledUsers(t *testing.T) {
	to, files := newStore(t), sampleExport()
	files["svcaccts.json"] = `{"SERVICE4":{"expiration":"1970-01-01T00:00:00Z","parent":"bob","accessKey":"SERVICE4","secretKey":"secret-of-service4","status":"on","sessionPolicy":null}}`
	_, notes := importUsersFrom(t, to, files, "")
	keys, err := to.Access.Keys(t.Context(), to.Access.FirstAccount().ID, "bob")
	must(t, err)
	for _, k := range keys {
		if k.Active {
			t.Errorf("%s is active", k.AccessKey)
		}
	}
	if len(keys) != 2 || !strings.Contains(notes, "SERVICE4") {
		t.Errorf("bob has %d keys, and the notes are:\n%s", len(keys), notes)
	}
}

// TestImportReportsLegacyRootKeys covers service accounts that release 0.2.0 imported as root keys.
func TestImportReportsLegacyRootKeys(t *testing.T) {
	to := newStore(t)
	_, _, err := to.Access.CreateKey(t.Context(), to.Access.FirstAccount().ID, "", &access.KeySpec{AccessKey: "SERVICE2", SecretKey: "secret-of-service2"}, time.Time{})
	must(t, err)
	if _, notes := importUsersFrom(t, to, sampleExport(), "rooter"); !strings.Contains(notes, "SERVICE2 is a key of the root") {
		t.Errorf("missing root key warning in:\n%s", notes)
	}
}

// TestImportRejectsInvalidRootName checks that a regular user or service account is not accepted as
// the source's root.
func TestImportRejectsInvalidRootName(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.serveExport(t, sampleExport())
	i := to.startImporter(t, &fakeLeader{})
	addSource(t, i, from)
	for _, root := range []string{"ann", "uid=x,dc=example,dc=org", "SERVICE1"} {
		if _, err := i.ImportUsers(t.Context(), "old", root); err == nil || !strings.Contains(err.Error(), "root") {
			t.Errorf("%s was accepted as root: %v", root, err)
		}
	}
}

// TestImportDoesNotMergeUnrelatedIdentities checks that local users, groups and policies neither
// grant nor gain permissions just because the source uses the same name.
func TestImportDoesNotMergeUnrelatedIdentities(t *testing.T) {
	to := newStore(t)
	account, ctx := to.Access.FirstAccount().ID, t.Context()
	const all = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`
	for _, e := range []access.Entity{{Kind: access.User, Name: "ann"}, {Kind: access.User, Name: "eve"}, {Kind: access.Group, Name: "team"}} {
		e.Account = account
		_, err := to.Access.Create(ctx, e)
		must(t, err)
		must(t, to.Access.PutInline(ctx, account, e.Kind, e.Name, "all", all))
	}
	must(t, to.Access.AddUserToGroup(ctx, account, "team", "eve"))
	_, _, err := to.Access.CreateKey(ctx, account, "ann", &access.KeySpec{AccessKey: "ann", SecretKey: "another-secret"}, time.Time{})
	must(t, err)
	_, err = to.Access.CreatePolicy(ctx, access.ManagedPolicy{Account: account, Name: "photos"}, all)
	must(t, err)

	files := sampleExport()
	files["user_mappings.json"] = `{"ann":{"policy":"ops"},"bob":{"policy":"photos,readwrite"}}`
	// narrows the readwrite policy
	files["policies.json"] = strings.Replace(files["policies.json"], `"s3:*"`, `"s3:ListBucket"`, 1)
	_, notes := importUsersFrom(t, to, files, "")

	if keys := to.accessKeys(t, "ann"); !slices.Equal(keys, []string{"ann"}) {
		t.Errorf("ann received keys of an unrelated user: %v", keys)
	}
	for _, row := range []struct {
		kind access.Kind
		name string
	}{{access.User, "ann"}, {access.Group, "team"}} {
		e, err := to.Access.Get(ctx, account, row.kind, row.name)
		must(t, err)
		if len(e.Attached) > 0 || len(e.Groups) > 0 {
			t.Errorf("%s has the policies %v and the groups %v", row.name, e.Attached, e.Groups)
		}
	}
	// Bob gets the source's policies under other names.
	bob, err := to.Access.Get(ctx, account, access.User, "bob")
	must(t, err)
	if len(bob.Groups) > 0 || len(bob.Attached) != 2 || !strings.HasSuffix(bob.Attached[0].ARN, "/photos-old") || !strings.HasSuffix(bob.Attached[1].ARN, "/readwrite-old") {
		t.Errorf("bob has the policies %v and the groups %v", bob.Attached, bob.Groups)
	}
	for _, word := range []string{"user ann", "group team", "policy photos", "policy readwrite"} {
		if !strings.Contains(notes, word) {
			t.Errorf("missing %s in:\n%s", word, notes)
		}
	}
}
