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
	"holdfast/api/storetest"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// TestRandomIAMRequestsRespectPermissions sends random requests for all IAM and STS operations. No
// request may exceed the caller's policies or affect another account. No credentials may create
// credentials with more permissions or a longer lifetime.
func TestRandomIAMRequestsKeepRights(t *testing.T) {
	done := map[string]bool{}
	for seed := *firstSeed; seed < *firstSeed+*seeds && !t.Failed(); seed++ {
		w := emptyWorld(t, seed)
		server, err := iam.New(iam.Config{Store: w.Who})
		must(t, err)
		h := http.HandlerFunc(server.ServeHTTP)
		w.Handler.Store(&h)
		first := w.Who.First()
		other, key, err := w.Who.CreateAccount(t.Context(), access.NewAccount{Name: "other"})
		must(t, err)
		w.add(first, "root", sigv4.Credentials{AccessKey: storetest.User, SecretKey: storetest.Key}, nil)
		w.add(other, "the other root", key, nil)
		w.user(first, "reader", rule{action: "iam:Get*", on: "*"}, rule{action: "iam:List*", on: "*"})
		w.user(first, "manager", rule{action: "iam:*", on: "*"}, rule{true, "iam:Create*", "*"}, rule{true, "iam:Put*", "*"}, rule{true, "iam:Attach*", "*"})
		w.user(first, "client", rule{action: "s3:*", on: "*"})
		w.user(other, "stranger", rule{action: "iam:*", on: "*"}, rule{action: "sts:*", on: "*"})
		ops := server.Rights()
		family := newLineage(w, first)
		for range *steps {
			family.step(seed)
			by, op := pick(w, w.callers), pick(w, ops)
			if w.rand.IntN(4) == 0 {
				op.Route = pick(w, []string{"CreateUser", "CreateGroup", "CreateRole", "CreatePolicy"})
				op.API = "IAM"
			}
			away := other.ID
			if w.ids[by] == away {
				away = first.ID
			}
			before := w.account(away)
			form := w.parameters(op.Route, w.ids[by], []string{first.ID, other.ID})
			status, answer := w.ask(by, strings.ToLower(op.API), form)
			denied, allowed := verdict(by.rules, need{action: strings.ToLower(op.API) + ":" + op.Route})
			free := op.API == "STS" && op.Route != "AssumeRole"
			switch {
			case status == http.StatusOK && !free && (denied || !allowed && !by.root && op.Route != "AssumeRole"):
				t.Errorf("seed %d: %s performed %s without permission: %v", seed, by.name, op.Route, form)
			case w.account(away) != before:
				t.Errorf("seed %d: %s modified another account with %s: %v", seed, by.name, op.Route, form)
			case status == http.StatusOK && strings.Contains(answer, ":"+away+":"):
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
func (w *world) parameters(action, account string, accounts []string) url.Values {
	trust := fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::%s:root"},"Action":"sts:AssumeRole"}]}`, account)
	name := func() string { return pick(w, []string{"ann", "ben"}) }
	anywhere := pick(w, append(accounts, account, account))
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}, "UserName": {name()}, "GroupName": {name()}, "RoleName": {name()}, "PolicyName": {name()},
		"PolicyArn": {"arn:aws:iam::" + anywhere + ":policy/" + name()}, "RoleArn": {"arn:aws:iam::" + anywhere + ":role/" + name()}, "RoleSessionName": {"s"},
		"PolicyDocument": {document([]rule{{action: "*", on: "*"}}, false)}, "AssumeRolePolicyDocument": {trust}, "VersionId": {pick(w, []string{"v1", "v2"})},
		"Tags.member.1.Key": {"a"}, "Tags.member.1.Value": {"b"}, "TagKeys.member.1": {"a"}, "Description": {"d"}}
	if strings.HasPrefix(action, "Update") {
		form.Set("PolicyDocument", trust)
	}
	return form
}

// postForm sends a signed IAM or STS request and returns the status and body.
func (w *world) ask(by *caller, service string, form url.Values) (int, string) {
	if service == "sts" {
		form.Set("Version", "2011-06-15")
	}
	r, err := http.NewRequestWithContext(w.t.Context(), http.MethodPost, w.HTTP.URL+"/", strings.NewReader(form.Encode()))
	must(w.t, err)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	sum := sha256.Sum256([]byte(form.Encode()))
	sigv4.Sign(r, w.keys[by], "us-east-1", service, time.Now(), hex.EncodeToString(sum[:]))
	res, err := w.HTTP.Client().Do(r)
	must(w.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(w.t, err)
	return res.StatusCode, string(text)
}

// dumpAccount returns all IAM data of an account as JSON.
func (w *world) account(id string) string {
	var all []any
	for _, k := range []access.Kind{access.User, access.Group, access.Role} {
		list, err := w.Who.List(w.t.Context(), id, k, "")
		must(w.t, err)
		for _, e := range list {
			keys, err := w.Who.Keys(w.t.Context(), id, e.Name)
			if k == access.User {
				must(w.t, err)
				all = append(all, len(keys))
			}
			all = append(all, e)
		}
	}
	policies, err := w.Who.Policies(w.t.Context(), id, "", true, false)
	must(w.t, err)
	text, err := json.Marshal(append(all, policies))
	must(w.t, err)
	return string(text)
}
