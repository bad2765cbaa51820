package policy

import "testing"

func TestCaveatsReduceAccess(t *testing.T) {
	const (
		allow = `{"Effect":"Allow","Action":"s3:*",`
		deny  = allow + `"Resource":"*"},{"Effect":"Deny","Action":"s3:*",`
		home  = `"arn:aws:s3:::home/${ldap:username}/*"`
	)
	when := func(operator, key, value string) string {
		return `"Resource":"*","Condition":{"` + operator + `":{"` + key + `":"` + value + `"}}`
	}
	unsafe, partial := &Caveats{Unsafe: []string{"ldap:username"}}, &Caveats{Partial: "ldap:groups"}
	former := &Caveats{Former: map[string][]string{"ldap:groups": {"cn=old,ou=x"}}}
	for _, c := range []struct {
		caveats       *Caveats
		statements    string
		without, with bool
	}{
		{unsafe, allow + `"Resource":` + home, true, false},
		{unsafe, allow + `"Resource":"arn:aws:s3:::home/${ldap:username, 'ann'}/*"`, true, false},
		{unsafe, allow + `"Resource":[` + home + `,"arn:aws:s3:::home/*"]`, true, true},
		{unsafe, allow + `"NotResource":` + home, false, false},
		{unsafe, deny + `"Resource":` + home, false, false},
		{unsafe, deny + `"NotResource":` + home, true, false},
		{unsafe, allow + when("StringLike", "s3:prefix", "${ldap:username}/*"), true, false},
		{unsafe, allow + when("StringNotLike", "s3:prefix", "${ldap:username}/*"), false, false},
		{unsafe, deny + when("StringLike", "s3:prefix", "${ldap:username}/*"), false, false},
		{unsafe, deny + when("StringNotEqualsIgnoreCase", "s3:prefix", "${ldap:username}/"), true, false},
		{unsafe, allow + when("StringEquals", "s3:ExistingObjectTag/owner", "${ldap:username}"), true, true},
		{unsafe, deny + when("StringEquals", "ldap:username", "ann/private"), false, false},
		{partial, allow + when("ForAnyValue:StringEquals", "ldap:groups", "cn=new"), true, true},
		{partial, allow + when("ForAllValues:StringEquals", "ldap:groups", "cn=new"), true, false},
		{partial, allow + when("StringNotEquals", "ldap:groups", "cn=other"), true, false},
		{partial, deny + when("StringEquals", "ldap:groups", "cn=other"), true, false},
		{partial, deny + when("StringNotEquals", "ldap:groups", "cn=new"), true, true},
		{former, allow + when("StringEquals", "ldap:groups", "cn=old,ou=x"), false, false},
		{former, allow + when("StringNotEquals", "ldap:groups", "cn=old,ou=x"), true, false},
		{former, deny + when("StringLike", "ldap:groups", "cn=old,*"), true, false},
		{former, deny + when("StringLike", "ldap:groups", "cn=*,ou=x"), true, true},
		{former, deny + when("StringNotEquals", "ldap:groups", "cn=new"), true, true},
	} {
		p, err := Compile([]byte(`{"Version":"2012-10-17","Statement":[`+c.statements+`}]}`), Rules{})
		if err != nil {
			t.Fatal(err)
		}
		r := Request{Action: GetObject, Resource: Resource{Bucket: "home", Key: "ann/private/x"}, Cache: &Cache{}, Keys: map[string][]string{
			"ldap:username": {"ann/private"}, "ldap:groups": {"cn=new"}, "s3:prefix": {"ann/private/"}, "s3:existingobjecttag/owner": {"ann/private"},
		}}
		for caveats, want := range map[*Caveats]bool{nil: c.without, c.caveats: c.with} {
			r.Principal = Principal{Type: User, Caveats: caveats}
			if got := Evaluate(&r, &Policies{Identity: []*Policy{p}}).Allowed(); got != want {
				t.Errorf("%s with %+v: allowed is %v", c.statements, caveats, got)
			}
		}
	}
}
