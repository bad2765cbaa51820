//go:build integration

package storetest_test

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
)

// allButVault is the key or session policy of limited credentials.
const allButVault = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},
	{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::vault/*"}]}`

// lineage is a set of credentials that randomly create further credentials. Their user and role are
// administrators, so only the limits of the credentials themselves restrict them.
type lineage struct {
	*world
	account string
	members []*credential
	created int
}

// credential holds the limits that a key or session must pass on.
type credential struct {
	*caller
	limited bool      // allButVault applies
	expires time.Time // zero if it never expires
	// keysExpire is the latest expiry of an access key that it creates. It differs from expires
	// for role sessions, which act for the credentials that assumed the role.
	keysExpire time.Time
}

func newLineage(w *world, a access.Account) *lineage {
	l := &lineage{world: w, account: a.ID}
	ctx := w.t.Context()
	all := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`
	trust := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}]}`
	for _, e := range []access.Entity{{Kind: access.User}, {Kind: access.Role, Trust: trust, MaxSession: 3600}} {
		e.Account, e.Name, e.Path = a.ID, "admin", "/"
		_, err := w.Access.Create(ctx, e)
		must(w.t, err)
		must(w.t, w.Access.PutInline(ctx, a.ID, e.Kind, e.Name, "all", all))
	}
	soon := time.Now().Add(50 * time.Minute).Truncate(time.Second)
	for _, user := range []string{"", "admin"} {
		for _, row := range []struct {
			policy  string
			expires time.Time
		}{{}, {policy: allButVault}, {expires: soon}} {
			_, key, err := w.Access.CreateKey(ctx, a.ID, user, &access.KeySpec{Policy: row.policy}, row.expires)
			must(w.t, err)
			l.addMember("key of "+a.Name+"/"+user, key, credential{limited: row.policy != "", expires: row.expires, keysExpire: row.expires})
		}
	}
	return l
}

func (l *lineage) addMember(name string, key sigv4.Credentials, c credential) {
	c.caller = &caller{name: name}
	l.keys[c.caller], l.members = key, append(l.members, &c)
}

// step has a random member request new credentials, and checks that they inherit its limits.
func (l *lineage) step(seed uint64) {
	parent := pick(l.world, l.members)
	service, form := l.randomRequest()
	status, response := l.postForm(parent.caller, service, form)
	if status != http.StatusOK {
		return
	}
	element := func(name string) string {
		_, rest, _ := strings.Cut(response, "<"+name+">")
		text, _, _ := strings.Cut(rest, "<")
		return text
	}
	key := sigv4.Credentials{AccessKey: element("AccessKeyId"), SecretKey: element("SecretAccessKey"), SessionToken: element("SessionToken")}
	name := parent.name + " > " + form.Get("Action")
	child := credential{limited: parent.limited || form.Has("Policy")}
	if text := element("Expiration"); text != "" {
		var err error
		child.expires, err = time.Parse(time.RFC3339, text)
		must(l.t, err)
	}
	latest := parent.expires
	if key.SessionToken == "" {
		latest = parent.keysExpire
	}
	if !latest.IsZero() && (child.expires.IsZero() || child.expires.After(latest)) {
		l.t.Errorf("seed %d: %s: expires at %v, want %v at the latest", seed, name, child.expires, latest)
	}
	if got := l.canReadVault(key); got == child.limited {
		l.t.Errorf("seed %d: %s: may read the vault = %t, want %t", seed, name, got, !got)
	}
	child.keysExpire = child.expires
	if form.Has("RoleArn") {
		child.keysExpire = parent.keysExpire
	}
	l.created++
	l.addMember(name, key, child)
}

func (l *lineage) randomRequest() (service string, form url.Values) {
	form = url.Values{"Action": {pick(l.world, []string{"CreateAccessKey", "GetSessionToken", "AssumeRole", "AssumeRole"})}}
	maybe := func(name, value string) {
		if l.rand.IntN(2) == 0 {
			form.Set(name, value)
		}
	}
	switch form.Get("Action") {
	case "CreateAccessKey":
		maybe("UserName", "admin")
		maybe("Expiration", time.Now().Add(24*time.Hour).UTC().Format(time.RFC3339))
		return "iam", form
	case "AssumeRole":
		form.Set("RoleSessionName", "job")
		maybe("RoleArn", access.ARN(l.account, "role", "/", "admin"))
		maybe("Policy", allButVault)
	}
	form.Set("DurationSeconds", pick(l.world, []string{"900", "3600"}))
	return "sts", form
}

func (l *lineage) canReadVault(key sigv4.Credentials) bool {
	found, _, err := l.Access.Lookup(l.t.Context(), key.AccessKey)
	must(l.t, err)
	if key.SessionToken != "" {
		found, err = found.Session(l.t.Context(), key.SessionToken)
		must(l.t, err)
	}
	who := found.Who.(*access.Identity)
	r := policy.Request{Action: policy.GetObject, Principal: who.Principal, Resource: policy.Resource{Bucket: "vault", Key: "k"}}
	return policy.Evaluate(&r, &policy.Policies{Identity: who.Policies, Session: who.Session}).Allowed()
}
