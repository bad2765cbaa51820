package importer_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/identity/access"
	"holdfast/internal/testsupport/ldaptest"
	"holdfast/internal/testsupport/storetest"
)

const denyPhotos = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::photos/*"]}]}`

// directoryExport returns the export of a MinIO server with three directory users, each of whom has a
// key with the same name. ann can read through the group team. bob has a policy for the prefix of his
// user name. carl has no policy.
func directoryExport(d *ldaptest.Server) (files map[string]string, team string) {
	ann, bob, carl := d.AddUser("ann"), d.AddUser("bob"), d.AddUser("carl")
	team = d.AddGroup("Team", ann)
	key := func(name, typed, dn, groups string) string {
		return `"` + name + `":{"expiration":"1970-01-01T00:00:00Z","parent":"` + dn + `","secretKey":"secret-123","status":"on","groups":[` + groups + `],"claims":{"ldapUser":"` + dn + `","ldapUsername":"` + typed + `"}}`
	}
	return map[string]string{
		"policies.json": `{"read":` + photosPolicy(`"s3:GetObject"`) + `,"deny":` + denyPhotos + `,"named":` +
			strings.Replace(photosPolicy(`"s3:GetObject"`), `"Effect"`, `"Condition":{"StringEquals":{"ldap:username":["Bob"]}},"Effect"`, 1) + `}`,
		"svcaccts.json":         `{` + key("ann", "ann", ann, `"`+team+`"`) + `,` + key("bob", "Bob", bob, "") + `,` + key("carl", "carl", carl, "") + `}`,
		"stsuser_mappings.json": `{"` + bob + `":{"policy":"named"}}`,
		"group_mappings.json":   `{"` + team + `":{"policy":"read"}}`,
	}, team
}

func newDirectoryTrial(t *testing.T, files map[string]string, to *storetest.Store) *userTrial {
	u := &userTrial{T: t, from: newStore(t), to: &store{Store: to, offersCiphertext: new(atomic.Bool)}, files: files}
	leads := &fakeLeader{}
	leads.Store(true)
	u.importer, u.account = u.to.startImporter(t, leads), u.to.Access.FirstAccount().ID
	addSource(t, u.importer, u.from)
	must(t, u.to.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}))
	u.to.put(t, "photos", "k", []byte("x"), minio.PutObjectOptions{})
	u.from.serveExport(t, u.files)
	return u
}

func (u *userTrial) wantRun(note, readers string) {
	u.Helper()
	if notes := u.run(); !strings.Contains(notes, note) {
		u.Errorf("the notes lack %q:\n%s", note, notes)
	}
	u.wantReaders(readers)
}

func TestDirectoryKeysGainNoPermissions(t *testing.T) {
	d := ldaptest.New(t)
	files, team := directoryExport(d)
	u := newDirectoryTrial(t, files, storetest.NewWithDirectory(t, d.Directory()))
	export := *u.from.Handler.Load()
	u.from.intercept(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" { // a plan recognizes MinIO by its owner ID
			fmt.Fprint(w, "<ListAllMyBucketsResult><Owner><ID>02d6176db174dc93cb1b899f7c6078f08654445fe8cf1b6ce98d8855f66bdbf4</ID></Owner></ListAllMyBucketsResult>")
			return
		}
		export(w, r)
	})
	plan, err := u.importer.PlanUsers(t.Context(), "old", "")
	if err != nil || plan.Users != 3 || plan.Groups != 1 || plan.AccessKeys != 3 || len(plan.Blockers) > 0 {
		t.Errorf("plan: %+v, %v", plan, err)
	}
	u.wantReaders("")
	u.wantRun("", "ann bob")
	if again, err := u.importer.ImportUsers(t.Context(), "old", ""); err != nil || again.Users+again.Groups+again.AccessKeys+len(again.Changes) > 0 {
		t.Errorf("second import: %+v, %v", again, err)
	}

	ann, carl := "uid=ann,"+ldaptest.People, "uid=carl,"+ldaptest.People
	d.SetMembers(team, ann, d.AddGroup("nested", carl))
	u.wantRun("access key carl is inactive, because its user is in group "+team+" only in this cluster", "ann bob")
	d.SetMembers(team, ann)

	const outside = `"cn=denied,dc=elsewhere":{"policy":"deny"},`
	u.edit("group_mappings.json", `{`, `{`+outside)
	u.edit("stsuser_mappings.json", `{`, `{"`+carl+`":{"policy":"read"},`)
	u.wantRun("no new permissions", "ann bob")
	u.edit("svcaccts.json", `"groups":["`, `"groups":["cn=denied,dc=elsewhere","`)
	u.wantRun("no new permissions", "bob")
	u.edit("group_mappings.json", outside, ``)
	u.wantRun("", "ann bob carl")
	d.Disable(carl)
	u.wantRun("access key carl is inactive, like its user", "ann bob")

	u.edit("stsuser_mappings.json", `{`, `{"uid=later,`+ldaptest.People+`":{"policy":"deny"},`)
	u.run()
	d.SetMembers(team, ann, d.AddUser("later"))
	if check, err := u.to.Access.CheckDirectoryUser(t.Context(), "later"); err != nil || len(check.Policies) != 2 {
		t.Errorf("a user who appeared after the import: %+v, %v", check, err)
	}

	u.edit("group_mappings.json", `"read"`, `""`)
	u.wantRun("", "bob")
	d.Stop()
	if _, err := u.importer.ImportUsers(t.Context(), "old", ""); err == nil {
		t.Error("the import succeeded without the directory")
	}
	u.wantReaders("bob")
}

func TestDirectoryUsersBlockTheSwitchWithoutDirectory(t *testing.T) {
	files, _ := directoryExport(ldaptest.New(t))
	u := newDirectoryTrial(t, files, storetest.New(t))
	result, err := u.importer.ImportUsers(t.Context(), "old", "")
	if err != nil || len(result.Blockers) != 1 || !strings.Contains(result.Blockers[0], "--ldap-url") {
		t.Errorf("got %+v, %v", result, err)
	}
	u.wantReaders("")
}

func TestDirectoryImportFollowsRenamedUser(t *testing.T) {
	d := ldaptest.New(t)
	files, team := directoryExport(d)
	u := newDirectoryTrial(t, files, storetest.NewWithDirectory(t, d.Directory()))
	ann, anna, bob := "uid=ann,"+ldaptest.People, "uid=anna,"+ldaptest.People, "uid=bob,"+ldaptest.People
	u.edit("stsuser_mappings.json", `{`, `{"`+ann+`":{"policy":"deny"},`)
	u.wantRun("", "bob")
	d.Move(ann, anna)
	d.SetMembers(team, anna)
	wantDeny := func() {
		t.Helper()
		if check, err := u.to.Access.CheckDirectoryUser(t.Context(), "anna"); err != nil || len(check.Policies) != 2 {
			t.Errorf("the renamed user: %+v, %v", check, err)
		}
	}
	_, err := u.to.Access.ResolveDirectoryEntity(t.Context(), u.account, access.User, "ldap:anna", true)
	must(t, err)
	u.wantRun("", "bob")
	wantDeny()
	d.AddUser("ann")
	d.Delete(bob)
	d.AddUser("bob")
	u.wantRun("is now a different LDAP entry", "")
	wantDeny()
}
