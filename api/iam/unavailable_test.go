package iam

import (
	"context"
	"encoding/base64"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/metatest"
)

// The metadata becomes unavailable at each point of the request in turn. The response must be
// either an error or the complete list.
func TestAttachedPolicyListReturnsMetadataErrors(t *testing.T) {
	b := newFixture(t)
	shared, err := secret.Parse(base64.StdEncoding.EncodeToString([]byte("0123456789abcdefghijklmnopqrstuv")))
	if err != nil {
		t.Fatal(err)
	}
	root, err := secret.NewRoot(rootUser, rootPass)
	if err != nil {
		t.Fatal(err)
	}
	groups, readsLeft := metatest.New(1), -1
	clock := func() time.Time {
		if readsLeft--; readsLeft == 0 {
			groups.FailQueries(context.DeadlineExceeded)
			b.now.Add(int64(time.Minute)) // the cached IAM data expires
		}
		return b.clock()
	}
	if b.store, err = access.New(access.Config{Metadata: groups, Secret: shared, Root: root, Now: clock}); err != nil {
		t.Fatal(err)
	}
	if b.server, err = New(Config{Store: b.store, Now: b.clock}); err != nil {
		t.Fatal(err)
	}
	b.mustCall(b.root, "CreateUser", "UserName", "ann")
	b.mustCall(b.root, "AttachUserPolicy", "UserName", "ann", "PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess")
	failures := 0
	for n := 1; readsLeft <= 0; n++ {
		groups.FailQueries(nil)
		b.mustCall(b.root, "GetUser", "UserName", "ann")
		readsLeft = n
		r := b.call(b.root, ServiceIAM, "ListAttachedUserPolicies", "UserName", "ann")
		if r.status != http.StatusOK {
			failures++
		} else if !strings.Contains(r.text, "AdministratorAccess") {
			t.Errorf("failure at clock read %d: the policy is missing from %s", n, r.text)
		}
	}
	if failures == 0 {
		t.Error("no request failed")
	}
}
