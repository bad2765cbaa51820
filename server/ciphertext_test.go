//go:build integration

package server_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/storetest"
	"holdfast/object/ciphertext"
)

// TestOnlyRootTransfersCiphertext checks that no policy and no presigned URL gives access to
// ciphertext and envelopes, and that a bucket policy can still deny it to the root user.
func TestOnlyRootTransfersCiphertext(t *testing.T) {
	srv := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(srv.MakeBucket(t.Context(), "vault", minio.MakeBucketOptions{}))
	for _, name := range []string{"k", "denied"} {
		_, err := srv.PutObject(t.Context(), "vault", name, strings.NewReader("x"), 1, minio.PutObjectOptions{ServerSideEncryption: storetest.CustomerKey('k').SSE()})
		check(err)
	}
	check(srv.SetBucketPolicy(t.Context(), "vault", servertest.PolicyDocument(`{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::vault/denied"}`)))
	for target, want := range map[string]int{"/vault/k": http.StatusOK, "/vault/denied": http.StatusForbidden, "/vault/missing": http.StatusNotFound} {
		if code, text := srv.SendRequest(t, servertest.Root, "s3", http.MethodGet, target, "", ciphertext.Header, ciphertext.Query); code != want {
			t.Errorf("root reads %s: %d %q, want %d", target, code, text, want)
		}
	}
	admin := srv.CreateUser(t, "ann", servertest.PolicyDocument(`{"Effect":"Allow","Action":"*","Resource":"*"}`))
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPut} {
		if code, _ := srv.SendRequest(t, admin, "s3", method, "/vault/k", "", ciphertext.Header, ciphertext.Query); code != http.StatusForbidden {
			t.Errorf("%s by a user with every permission: status %d", method, code)
		}
		u, err := srv.PresignHeader(t.Context(), method, "vault", "k", time.Minute, nil, nil)
		check(err)
		req, err := http.NewRequestWithContext(t.Context(), method, u.String(), nil)
		check(err)
		req.Header.Set(ciphertext.Header, ciphertext.Query)
		res, err := srv.HTTP.Do(req)
		check(err)
		check(res.Body.Close())
		if res.StatusCode != http.StatusForbidden {
			t.Errorf("%s with a URL that root has presigned: status %d", method, res.StatusCode)
		}
	}
}
