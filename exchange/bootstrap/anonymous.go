package bootstrap

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// anonymousActions maps each kind of anonymous access to the actions that it allows on the bucket
// and on its objects. The actions are the same as for "mc anonymous set", so that "mc anonymous
// get" recognizes the policy.
var anonymousActions = map[string]struct{ bucket, objects []string }{
	"none":     {},
	"download": {[]string{"GetBucketLocation", "ListBucket"}, []string{"GetObject"}},
	"upload": {
		[]string{"GetBucketLocation", "ListBucketMultipartUploads"},
		[]string{"AbortMultipartUpload", "DeleteObject", "ListMultipartUploadParts", "PutObject"},
	},
	"public": {
		[]string{"GetBucketLocation", "ListBucket", "ListBucketMultipartUploads"},
		[]string{"AbortMultipartUpload", "DeleteObject", "GetObject", "ListMultipartUploadParts", "PutObject"},
	},
}

// checkAnonymousAccess returns an error unless word is a valid value for Source.BucketPolicies.
func checkAnonymousAccess(word string) error {
	if _, ok := anonymousActions[word]; !ok {
		return fmt.Errorf("anonymous access must be none, download, upload or public, got %q", word)
	}
	return nil
}

// anonymousPolicy returns the bucket policy for a kind of anonymous access, or "" if it needs none.
func anonymousPolicy(bucket, word string) string {
	actions := anonymousActions[word]
	if actions.bucket == nil {
		return ""
	}
	statement := func(actions []string, resource string) string {
		return fmt.Sprintf(`{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:%s"],"Resource":["arn:aws:s3:::%s"]}`,
			strings.Join(actions, `","s3:`), resource)
	}
	return `{"Version":"2012-10-17","Statement":[` + statement(actions.bucket, bucket) + "," + statement(actions.objects, bucket+"/*") + "]}"
}

// setInitialPolicy sets the policy of a bucket that did not exist when the server started, unless
// the bucket already has a policy. If the server stops between the creation and this step, the
// bucket stays private.
func (a *Applier) setInitialPolicy(ctx context.Context, bucket, doc string) (changed bool, err error) {
	if !a.newBuckets[bucket] {
		return false, nil
	}
	q := url.Values{"policy": {""}}
	_, err = a.S3.DoDocument(ctx, http.MethodGet, bucket, "", q, nil)
	if changed = isSettingAbsent(err); changed {
		_, err = a.S3.DoDocument(ctx, http.MethodPut, bucket, "", q, []byte(doc))
	}
	if err != nil {
		return false, err
	}
	delete(a.newBuckets, bucket)
	return changed, nil
}
