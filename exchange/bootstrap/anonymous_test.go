package bootstrap_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/bootstrap"
	"holdfast/internal/testsupport/storetest"
)

// anonymousAccess returns the operations that an anonymous client can perform on a bucket.
func anonymousAccess(t *testing.T, s *storetest.Store, bucket string) string {
	t.Helper()
	_, err := s.PutObject(t.Context(), bucket, "key", strings.NewReader("x"), 1, minio.PutObjectOptions{})
	must(t, err)
	var allowed []string
	for _, op := range [][3]string{{"list", http.MethodGet, ""}, {"get", http.MethodGet, "/key"}, {"put", http.MethodPut, "/new"}} {
		req, err := http.NewRequestWithContext(t.Context(), op[1], s.HTTP.URL+"/"+bucket+op[2], nil)
		must(t, err)
		res, err := s.HTTP.Client().Do(req)
		must(t, err)
		res.Body.Close()
		if res.StatusCode == http.StatusOK {
			allowed = append(allowed, op[0])
		}
	}
	return strings.Join(allowed, " ")
}

func TestAnonymousAccessIsSetOnlyAtCreation(t *testing.T) {
	s := storetest.New(t)
	want := map[string]string{"none": "", "download": "list get", "upload": "put", "public": "list get put", "misspelled": ""}
	from := bootstrap.Source{BucketPolicies: map[string]string{}}
	for word := range want {
		from.Buckets, from.BucketPolicies[word] = append(from.Buckets, word), word
	}
	if log := apply(t, s, from); strings.Count(log, "ERROR") != 1 || !strings.Contains(log, "must be none, download") {
		t.Errorf("the first start:\n%s", log)
	}
	for bucket, operations := range want {
		if got := anonymousAccess(t, s, bucket); got != operations {
			t.Errorf("%s allows %q, want %q", bucket, got, operations)
		}
	}
	must(t, s.SetBucketPolicy(t.Context(), "public", ""))
	apply(t, s, from)
	if got := anonymousAccess(t, s, "public"); got != "" {
		t.Errorf("a restart restored the removed policy, which allows %q", got)
	}
}
