package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// TestUsagePerUser checks that an object is attributed to the user who stored it, not to the bucket
// owner.
func TestUsagePerUser(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	setAdminEnv(t, r)
	servertest.Eventually(t, "the new cluster uses its protocol level", func() bool {
		// This fails with a conflict if the server is finishing the upgrade concurrently.
		code, _, _ := runAdmin(t, "upgrade", "finish")
		return code == 0
	})
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	r.Put(t, "a", make([]byte, 3000), nil)
	r.Put(t, "b", make([]byte, 500), nil)
	if err := r.SetBucketPolicy(t.Context(), "bucket", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*"}]}`); err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "https://"+r.Address+"/bucket/b", strings.NewReader(strings.Repeat("x", 700)))
	if err != nil {
		t.Fatal(err)
	}
	res, err := r.HTTP.Do(req)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatal(res, err)
	}
	res.Body.Close()
	for _, want := range []string{`{"user":"root","user_id":"`, `"buckets":1,"objects":1,"versions":1,"bytes":3000}`, `{"user":"anonymous","user_id":"anonymous","buckets":1,"objects":1,"versions":1,"bytes":700}]}`} {
		if code, out, errs := runAdmin(t, "usage", "--by-user", "--json"); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%d %s%s, want %s", code, out, errs, want)
		}
	}
	if code, out, errs := runAdmin(t, "usage", "--by-user", "--csv", "--prefix", "other"); code != 0 || out != "user,user_id,account,account_id,buckets,objects,versions,bytes\n" {
		t.Errorf("%d %s%s", code, out, errs)
	}
}
