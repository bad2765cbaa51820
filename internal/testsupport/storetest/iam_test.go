//go:build integration

package storetest_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/api/iam"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/storetest"
)

// TestRandomIAMRequestsRespectPermissions sends random requests for all IAM and STS operations. No
// request may exceed the caller's policies or affect another account. No credentials may create
// credentials with more permissions or a longer lifetime.
func TestRandomIAMRequestsRespectPermissions(t *testing.T) {
	done := map[string]bool{}
	for seed := *firstSeed; seed < *firstSeed+*seeds && !t.Failed(); seed++ {
		w := emptyWorld(t, seed)
		server, err := iam.New(iam.Config{Store: w.Access})
		must(t, err)
		h := http.HandlerFunc(server.ServeHTTP)
		w.Handler.Store(&h)
		first := w.Access.FirstAccount()
		other, key, err := w.Access.CreateAccount(t.Context(), access.AccountSpec{Name: "other"})
		must(t, err)
		w.addCaller(first, "root", sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}, nil)
		w.addCaller(other, "the other root", key, nil)
		w.addUser(first, "reader", rule{action: "iam:Get*", resource: "*"}, rule{action: "iam:List*", resource: "*"})
		w.addUser(first, "manager", rule{action: "iam:*", resource: "*"}, rule{true, "iam:Create*", "*"}, rule{true, "iam:Put*", "*"}, rule{true, "iam:Attach*", "*"})
		w.addUser(first, "client", rule{action: "s3:*", resource: "*"})
		w.addUser(other, "stranger", rule{action: "iam:*", resource: "*"}, rule{action: "sts:*", resource: "*"})
		ops := server.Permissions()
		family := newLineage(w, first)
		for range *steps {
			family.step(seed)
			by, op := pick(w, w.callers), pick(w, ops)
			if w.rand.IntN(4) == 0 {
				op.Route = pick(w, []string{"CreateUser", "CreateGroup", "CreateRole", "CreatePolicy"})
				op.API = "IAM"
			}
			foreignAccount := other.ID
			if w.accountIDs[by] == foreignAccount {
				foreignAccount = first.ID
			}
			before := w.dumpAccount(foreignAccount)
			form := w.randomParams(op.Route, w.accountIDs[by], []string{first.ID, other.ID})
			status, answer := w.postForm(by, strings.ToLower(op.API), form)
			denied, allowed := evaluateRules(by.rules, permission{action: strings.ToLower(op.API) + ":" + op.Route})
			free := op.API == "STS" && op.Route != "AssumeRole"
			switch {
			case status == http.StatusOK && !free && (denied || !allowed && !by.root && op.Route != "AssumeRole"):
				t.Errorf("seed %d: %s performed %s without permission: %v", seed, by.name, op.Route, form)
			case w.dumpAccount(foreignAccount) != before:
				t.Errorf("seed %d: %s modified another account with %s: %v", seed, by.name, op.Route, form)
			case status == http.StatusOK && strings.Contains(answer, ":"+foreignAccount+":"):
				t.Errorf("seed %d: %s received data of another account from %s: %v\n%s", seed, by.name, op.Route, form, answer)
			}
			if status == http.StatusOK {
				done[op.Route] = true
			}
		}
		if family.created < *steps/20 {
			t.Errorf("seed %d: only %d credentials were created in %d steps", seed, family.created, *steps)
		}
	}
	if len(done) < 40 && !t.Failed() {
		t.Errorf("only %d operations succeeded: %v", len(done), slices.Sorted(maps.Keys(done)))
	}
}

// randomParams returns a form with every parameter that an operation might require.
func (w *world) randomParams(action, account string, accounts []string) url.Values {
	trust := fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::%s:root"},"Action":"sts:AssumeRole"}]}`, account)
	name := func() string { return pick(w, []string{"ann", "ben"}) }
	anywhere := pick(w, append(accounts, account, account))
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}, "UserName": {name()}, "GroupName": {name()}, "RoleName": {name()}, "PolicyName": {name()},
		"PolicyArn": {"arn:aws:iam::" + anywhere + ":policy/" + name()}, "RoleArn": {"arn:aws:iam::" + anywhere + ":role/" + name()}, "RoleSessionName": {"s"},
		"PolicyDocument": {policyDocument([]rule{{action: "*", resource: "*"}}, false)}, "AssumeRolePolicyDocument": {trust}, "VersionId": {pick(w, []string{"v1", "v2"})},
		"Tags.member.1.Key": {"a"}, "Tags.member.1.Value": {"b"}, "TagKeys.member.1": {"a"}, "Description": {"d"}}
	if strings.HasPrefix(action, "Update") {
		form.Set("PolicyDocument", trust)
	}
	return form
}

// postForm sends a signed IAM or STS request and returns the status and body.
func (w *world) postForm(from *caller, service string, form url.Values) (int, string) {
	if service == "sts" {
		form.Set("Version", "2011-06-15")
	}
	r, err := http.NewRequestWithContext(w.t.Context(), http.MethodPost, w.HTTP.URL+"/", strings.NewReader(form.Encode()))
	must(w.t, err)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	sum := sha256.Sum256([]byte(form.Encode()))
	sigv4.Sign(r, w.keys[from], "us-east-1", service, time.Now(), hex.EncodeToString(sum[:]))
	res, err := w.HTTP.Client().Do(r)
	must(w.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(w.t, err)
	return res.StatusCode, string(text)
}

// dumpAccount returns all IAM data of an account as JSON.
func (w *world) dumpAccount(id string) string {
	var all []any
	for _, k := range []access.Kind{access.User, access.Group, access.Role} {
		list, err := w.Access.List(w.t.Context(), id, k, "")
		must(w.t, err)
		for _, e := range list {
			keys, err := w.Access.Keys(w.t.Context(), id, e.Name)
			if k == access.User {
				must(w.t, err)
				all = append(all, len(keys))
			}
			all = append(all, e)
		}
	}
	policies, err := w.Access.Policies(w.t.Context(), id, "", true, false)
	must(w.t, err)
	text, err := json.Marshal(append(all, policies))
	must(w.t, err)
	return string(text)
}
