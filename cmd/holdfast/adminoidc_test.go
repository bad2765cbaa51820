package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/erasure"
	"holdfast/identity/oidc"
	"holdfast/internal/testsupport/oidctest"
	"holdfast/internal/testsupport/servertest"
)

// TestOIDCSignInAndTestCommand signs in with minio-go, both with a MinIO-style policy claim and by
// assuming a role. It then checks that "oidc test" explains why other tokens are denied.
func TestOIDCSignInAndTestCommand(t *testing.T) {
	idp, f := oidctest.New(t), servertest.New(t, 1, erasure.Scheme{})
	f.Config.SignIn = oidc.SignIn{Issuer: idp.Issuer, ClientID: "app", PolicyClaim: "policy"}
	r := f.Start(t)
	setAdminEnv(t, r)
	if code, _, errs := runAdmin(t, "oidc", "create", idp.Issuer, "app"); code != 0 {
		t.Fatal(errs)
	}
	_, list, _ := runAdmin(t, "oidc", "list")
	arn := strings.Fields(list)[1]
	_, host, _ := strings.Cut(arn, ":oidc-provider/")
	role := servertest.XMLElement(r.CallIAM(t, "CreateRole", "RoleName", "reader", "AssumeRolePolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Federated":"`+arn+`"},
		"Action":"sts:AssumeRoleWithWebIdentity","Condition":{"StringEquals":{"`+host+`:sub":"ann"}}}]}`), "Arn")
	r.CallIAM(t, "AttachRolePolicy", "RoleName", "reader", "PolicyArn", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
	if err := r.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}

	now := time.Now()
	byClaim := idp.Sign(t, now, oidctest.Claims{"sub": "bob", "policy": "other,AmazonS3ReadOnlyAccess"})
	for name, c := range map[string]struct{ role, token string }{"by role": {role, idp.Sign(t, now, nil)}, "by claim": {"", byClaim}} {
		sts, err := credentials.NewSTSWebIdentity("https://"+r.Address, func() (*credentials.WebIdentityToken, error) {
			return &credentials.WebIdentityToken{Token: c.token}, nil
		}, func(i *credentials.STSWebIdentity) {
			i.RoleARN, i.Client = c.role, &http.Client{Transport: r.HTTP.Transport}
		})
		if err != nil {
			t.Fatal(err)
		}
		client, err := minio.New(r.Address, &minio.Options{Creds: sts, Secure: true, Transport: r.HTTP.Transport, Region: "us-east-1", MaxRetries: 1})
		if err != nil {
			t.Fatal(err)
		}
		if found, err := client.BucketExists(t.Context(), "photos"); err != nil || !found {
			t.Errorf("%s: %v", name, err)
		}
		if err := client.MakeBucket(t.Context(), "mine", minio.MakeBucketOptions{}); !servertest.IsAccessDenied(err) {
			t.Errorf("%s: read-only credentials created a bucket: %v", name, err)
		}
	}

	for _, c := range []struct {
		token string
		code  int
		want  string
	}{
		{idp.Sign(t, now, nil), 0, "May assume:\n  " + role + "\n"},
		{idp.Sign(t, now, oidctest.Claims{"sub": "Ann\x1b[2J"}), 1, `May not assume:
  ` + role + `
    statement 1, StringEquals ` + host + `:sub: the policy requires "ann", the token has "Ann\x1b[2J"`},
		{byClaim, 0, "policies  AmazonS3ReadOnlyAccess, listed by the token"},
		{idp.Sign(t, now.Add(-2*time.Hour), nil), 1, "Token expired"},
		{"", 1, "has no token"},
	} {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(c.token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, out, errs := runAdmin(t, "oidc", "test", file); code != c.code || !strings.Contains(out+errs, c.want) {
			t.Errorf("%d %s%s\nwant %d %s", code, out, errs, c.code, c.want)
		}
	}
	if _, out, errs := runAdmin(t, "oidc", "test", byClaim); !strings.Contains(errs, "standard input") || strings.Contains(out+errs, byClaim[:40]) {
		t.Errorf("a token as argument: %s%s", out, errs)
	}
}
