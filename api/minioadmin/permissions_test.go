package minioadmin_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/identity/access"
)

// Each admin call must take effect on the user's next S3 request.
func TestAdminCallsChangeUserPermissions(t *testing.T) {
	b := newFixture(t)
	createVersionedBuckets(t, b, "photos")
	if _, err := b.PutObject(t.Context(), "photos", "cat", strings.NewReader("meow"), 4, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	account := b.Access.FirstAccount().ID
	if _, err := b.Access.Create(t.Context(), access.Entity{Kind: access.Group, Account: account, Name: "team"}); err != nil {
		t.Fatal(err)
	}
	reads := func(user, secret string) bool {
		c, err := minio.New(b.HTTP.Listener.Addr().String(), &minio.Options{Creds: credentials.NewStaticV4(user, secret, ""), Secure: true, Transport: b.HTTP.Client().Transport, MaxRetries: 1, Region: "us-east-1"})
		if err == nil {
			_, err = c.StatObject(t.Context(), "photos", "cat", minio.StatObjectOptions{})
		}
		return err == nil
	}
	const nothing = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::docs/*"}]}`
	for _, step := range []struct {
		call, body          string
		status              int
		user, service, open bool // the user can read; its service account can read; the body is encrypted
	}{
		{"PUT add-user?accessKey=app", `{"secretKey":"app-secret-key","status":"enabled"}`, http.StatusOK, false, false, true},
		{"PUT add-service-account", `{"targetUser":"app","accessKey":"service","secretKey":"service-secret"}`, http.StatusOK, false, false, true},
		{"PUT set-user-or-group-policy?policyName=readonly&userOrGroup=team&isGroup=true", "", http.StatusOK, false, false, false}, // not a member yet
		{"", "", 0, true, true, false}, // joins the group
		{"POST update-service-account?accessKey=service", `{"newPolicy":` + nothing + `}`, http.StatusNoContent, true, false, true},
		{"PUT set-user-or-group-policy?policyName=&userOrGroup=team&isGroup=true", "", http.StatusOK, false, false, false},
		{"POST idp/builtin/policy/attach", `{"policies":["readwrite"],"user":"app"}`, http.StatusOK, true, false, true},
		// already attached
		{"POST idp/builtin/policy/attach", `{"policies":["readwrite"],"user":"app"}`, http.StatusBadRequest, true, false, true},
		{"PUT set-user-status?accessKey=app&status=disabled", "", http.StatusOK, false, false, false},
		{"PUT set-user-status?accessKey=app&status=enabled", "", http.StatusOK, true, false, false},
		{"POST idp/builtin/policy/detach", `{"policies":["readwrite"],"user":"app"}`, http.StatusOK, false, false, true},
	} {
		if step.call == "" {
			if err := b.Access.AddUserToGroup(t.Context(), account, "team", "app"); err != nil {
				t.Fatal(err)
			}
		} else {
			method, what, _ := strings.Cut(step.call, " ")
			if code, text := b.call(method, what, step.body, step.open, false); code != step.status {
				t.Fatalf("%s: %d %s", step.call, code, text)
			}
		}
		if user, service := reads("app", "app-secret-key"), reads("service", "service-secret"); user != step.user || service != step.service {
			t.Errorf("after %q the user may read: %t, its service account: %t", step.call, user, service)
		}
	}
}

// Removing an attached policy would silently drop its grants or denials.
func TestAttachedPolicyCannotBeRemoved(t *testing.T) {
	b := newFixture(t)
	const denial = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"s3:*","Resource":"*"}]}`
	for _, step := range []struct {
		call, body string
		status     int
	}{
		{"PUT add-user?accessKey=app", `{"secretKey":"app-secret-key"}`, http.StatusOK},
		{"PUT add-canned-policy?name=none", denial, http.StatusOK},
		{"PUT set-user-or-group-policy?policyName=none&userOrGroup=app", "", http.StatusOK},
		{"DELETE remove-canned-policy?name=none", "", http.StatusBadRequest},
		{"GET info-canned-policy?name=none", "", http.StatusOK},
		{"PUT set-user-or-group-policy?policyName=readonly&userOrGroup=app", "", http.StatusOK},
		{"DELETE remove-canned-policy?name=none", "", http.StatusOK},
		{"GET info-canned-policy?name=none", "", http.StatusNotFound},
	} {
		method, what, _ := strings.Cut(step.call, " ")
		if code, text := b.call(method, what, step.body, strings.Contains(step.call, "add-user"), false); code != step.status {
			t.Fatalf("%s: %d %s", step.call, code, text)
		}
	}
}
