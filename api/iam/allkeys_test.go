package iam

import (
	"slices"
	"testing"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

func TestUpdateAllKeysRespectsCallerLimits(t *testing.T) {
	b := newFixture(t)
	newKey := func(user string, params ...string) sigv4.Credentials {
		k := b.mustCall(b.root, "CreateAccessKey", append([]string{"UserName", user}, params...)...)
		return sigv4.Credentials{AccessKey: k.value("AccessKeyId"), SecretKey: k.value("SecretAccessKey")}
	}
	for _, user := range []string{"ann", "admin"} {
		b.mustCall(b.root, "CreateUser", "UserName", user)
	}
	b.mustCall(b.root, "PutUserPolicy", "UserName", "admin", "PolicyName", "keys", "PolicyDocument",
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:UpdateAccessKey","Resource":"*"}]}`)
	ann, expiring := newKey("ann"), newKey("admin", "Expiration", b.clock().Add(time.Hour).UTC().Format(time.RFC3339))
	update := func(status string, params ...string) []string {
		return append([]string{"AllKeys", "true", "Status", status}, params...)
	}
	b.wantError(codeAccessDenied, b.call(ann, ServiceIAM, "UpdateAccessKey", update("Inactive", "UserName", "admin")...))
	b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "UpdateAccessKey", update("Inactive")...))
	b.wantError(access.CodeValidation, b.call(b.root, ServiceIAM, "UpdateAccessKey", update("Inactive", "UserName", "ann", "AccessKeyId", ann.AccessKey)...))
	b.mustCall(expiring, "UpdateAccessKey", update("Inactive", "UserName", "ann")...)
	b.wantError(codeAccessDenied, b.call(expiring, ServiceIAM, "UpdateAccessKey", update("Active", "UserName", "ann")...))
	if got := b.mustCall(b.root, "ListAccessKeys", "UserName", "ann").values("Status"); !slices.Equal(got, []string{"Inactive"}) {
		t.Errorf("key states: %v", got)
	}
}
