package encryption

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func updateDocument(inner string) string {
	return `<ObjectEncryption xmlns="http://s3.amazonaws.com/doc/2006-03-01/">` + inner + `</ObjectEncryption>`
}

func TestParseUpdateReturnsKeyARN(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		arn := rapid.StringMatching(`arn:aws:kms:[a-z0-9-]{1,9}:[0-9]{12}:key/[a-zA-Z0-9-]{1,40}`).Draw(t, "arn")
		bucketKey := rapid.Bool().Draw(t, "bucketKey")
		gotARN, gotBucketKey, err := ParseUpdate(updateDocument(fmt.Sprintf("<SSE-KMS><KMSKeyArn>\n %s</KMSKeyArn><BucketKeyEnabled>%t</BucketKeyEnabled></SSE-KMS>", arn, bucketKey)))
		if err != nil || gotARN != arn || gotBucketKey != bucketKey {
			t.Fatalf("got %q, %t, %v", gotARN, gotBucketKey, err)
		}
	})
}

func FuzzParseUpdate(f *testing.F) {
	for _, inner := range []string{"", "<SSE-S3/>", "<SSE-KMS/>", "<SSE-KMS><KMSKeyArn>finance</KMSKeyArn></SSE-KMS>",
		"<SSE-KMS><KMSKeyArn>arn:aws:kms:r:1:alias/a</KMSKeyArn></SSE-KMS>", "<SSE-KMS><KMSKeyArn>arn:aws:kms:r:1:key/a</KMSKeyArn></SSE-KMS>"} {
		f.Add(updateDocument(inner))
	}
	f.Fuzz(func(t *testing.T, doc string) {
		if arn, _, err := ParseUpdate(doc); err == nil && !strings.Contains(arn, ":key/") {
			t.Errorf("%q was accepted as a key ARN", arn)
		}
	})
}
