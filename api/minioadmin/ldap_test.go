package minioadmin_test

import (
	"strings"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/ldaptest"
	"holdfast/internal/testsupport/storetest"
)

// TestDirectoryWorkflow replays the calls of "mc idp ldap", as root and as a directory user.
func TestDirectoryWorkflow(t *testing.T) {
	d := ldaptest.New(t)
	ann, bob := d.AddUser("ann"), d.AddUser("bob")
	staff := d.AddGroup("Staff", ann)
	f := newDirectoryFixture(t, false, d.Directory())
	who := sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}
	want := func(call, body string, status int, text string) {
		t.Helper()
		method, route, _ := strings.Cut(call, " ")
		code, got := f.callWith(who, method, route, body, body != "", true)
		if code != status || !strings.Contains(got, text) {
			t.Errorf("%s %s: %d %s; want %d %s", call, body, code, got, status, text)
		}
	}
	const attach, addKey = "POST idp/ldap/policy/attach", "PUT idp/ldap/add-service-account"
	want(attach, `{"policies":["readwrite"],"group":"`+strings.ToUpper(staff)+`"}`, 200, `"policiesAttached":["readwrite"]`)
	want(attach, `{"policies":["readonly"],"group":"cn=missing,`+ldaptest.Groups+`"}`, 404, "NoSuchGroup")
	want(attach, `{"policies":["readonly"],"user":"bob"}`, 200, "readonly")
	want("GET idp/ldap/policy-entities", "", 200, `{"policy":"readonly","users":["`+bob+`"],"groups":null},{"policy":"readwrite","users":null,"groups":["`+staff+`"]}`)
	want("GET idp/ldap/policy-entities?user=ann", "", 200, `"memberOfMappings":[{"group":"`+staff+`","policies":["readwrite"]}]`)
	want("GET idp/builtin/policy-entities", "", 200, `"policyMappings":null`)
	want(addKey, `{"targetUser":"bob","accessKey":"bobs","secretKey":"secret-123"}`, 200, `"accessKey":"bobs"`)
	want("GET idp/ldap/list-access-keys?userDN=bob&listType=all", "", 200, `"accessKey":"bobs"`)

	_, session, err := f.Access.NewDirectorySession(t.Context(), "", "ann", ldaptest.Password("ann"), access.SessionOptions{Duration: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	who = session.Credentials
	want(addKey, `{"targetUser":"`+who.AccessKey+`","accessKey":"anns","secretKey":"secret-123"}`, 200, `"accessKey":"anns"`)
	want("GET idp/ldap/list-access-keys-bulk?all=true", "", 200, `}],"stsKeys":[]}}`)
	if _, text := f.callWith(who, "GET", "idp/ldap/list-access-keys-bulk?all=true", "", false, true); strings.Contains(text, "bob") {
		t.Errorf("ann sees the keys of bob: %s", text)
	}
	want("POST update-service-account?accessKey=anns", `{"newName":"backup"}`, 204, "")
	for _, target := range []string{"bob", bob, storetest.User, "ldap:bob"} {
		want(addKey, `{"targetUser":"`+target+`"}`, 403, "own access keys")
		want("PUT add-service-account", `{"targetUser":"`+target+`"}`, 403, "own access keys")
	}
	for _, call := range []string{"GET info-service-account?accessKey=bobs", "DELETE delete-service-account?accessKey=bobs", "GET idp/ldap/list-access-keys?userDN=bob"} {
		want(call, "", 403, "own access keys")
	}
	want("POST update-service-account?accessKey=bobs", `{"newSecretKey":"secret-456"}`, 403, "own access keys")
	want(attach, `{"policies":["readonly"],"user":"ann"}`, 403, "root")

	who = sigv4.Credentials{AccessKey: "anns", SecretKey: "secret-123"}
	want(addKey, `{}`, 403, "root")
	who = session.Credentials
	want("DELETE delete-service-account?accessKey=anns", "", 204, "")
}
