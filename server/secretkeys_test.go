package server_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// postWithoutTLS sends a signed POST over plain HTTP. If proto is not empty, it is sent as
// X-Forwarded-Proto to simulate a proxy.
func postWithoutTLS(t *testing.T, r *servertest.Server, proto, service, target, form string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+r.Address+target, strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	if proto != "" {
		req.Header.Set("X-Forwarded-Proto", proto)
	}
	if form != "" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	sum := sha256.Sum256([]byte(form))
	sigv4.Sign(req, sigv4.Credentials{AccessKey: "tester", SecretKey: "tester-password"}, "us-east-1", service, time.Now(), hex.EncodeToString(sum[:]))
	resp, err := r.HTTP.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// A request that would return a new secret key over plain HTTP must be rejected without creating
// the key. Local clients and clients behind a TLS-terminating proxy are allowed.
func TestSecretKeysNeedTLS(t *testing.T) {
	t.Parallel()
	for _, allowed := range []bool{false, true} {
		f := servertest.New(t, 1, erasure.Scheme{})
		f.Config.TrustedProxies, f.Config.SecretsOverHTTP = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, allowed
		r := f.Start(t)
		r.CallIAM(t, "CreateUser", "UserName", "ann")
		for _, row := range []struct{ service, target, form string }{
			{"iam", "/", "Action=CreateAccessKey&Version=2010-05-08&UserName=ann"},
			{"sts", "/", "Action=GetSessionToken&Version=2011-06-15"},
			{"s3", "/-/admin/v1/accounts/create?name=other", ""},
			{"s3", "/-/admin/v1/accounts/key?name=other", ""},
		} {
			for _, proto := range []string{"http", "https", ""} {
				if strings.Contains(row.target, "name=other") && proto == "" {
					continue // the account already exists
				}
				code, text := postWithoutTLS(t, r, proto, row.service, row.target, row.form)
				has := strings.Contains(text, "SecretAccessKey") || strings.Contains(text, "secret_key")
				if want := allowed || proto != "http"; has != want || !has && (code != http.StatusBadRequest || !strings.Contains(text, "--trusted-proxy")) {
					if !strings.Contains(text, "EntityAlreadyExists") { // expected when creation is allowed twice
						t.Errorf("allowed %v, client %q, %s %s: %d %s", allowed, proto, row.target, row.form, code, text)
					}
				}
			}
		}
		if text := r.CallIAM(t, "ListAccessKeys", "UserName", "ann"); !allowed && strings.Count(text, "<AccessKeyId>") != 2 {
			t.Errorf("a rejected request created an access key for ann:\n%s", text)
		}
	}
}

// If the token did not depend on the option, it would be sealed with the cluster secret.
func TestSessionsDoNotDependOnSecretThatMayBePublic(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	var session *credentials.Credentials
	for _, public := range []bool{true, false} {
		f.Config.SecretMayBePublic = public
		r := f.Start(t)
		if session == nil {
			var issued struct {
				Keys credentials.AssumeRoleResult `xml:"GetSessionTokenResult"`
			}
			_, text := postWithoutTLS(t, r, "", "sts", "/", "Action=GetSessionToken&Version=2011-06-15")
			if err := xml.Unmarshal([]byte(text), &issued); err != nil {
				t.Fatal(err)
			}
			keys := issued.Keys.Credentials
			session = credentials.NewStaticV4(keys.AccessKey, keys.SecretKey, keys.SessionToken)
		}
		c, err := minio.New(r.Address, &minio.Options{Creds: session, Region: "us-east-1", MaxRetries: 1})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.ListBuckets(t.Context()); (err == nil) != public {
			t.Errorf("with the option set to %t: %v", public, err)
		}
		if err := r.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}
