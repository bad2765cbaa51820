package encryption

import (
	"strings"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// ParseUpdate parses the ObjectEncryption document of UpdateObjectEncryption. It returns the ARN of
// the new master key, and whether to use a bucket key. As on AWS, the new type must be SSE-KMS, and
// the key cannot be specified by its ID or alias.
func ParseUpdate(doc string) (keyARN string, bucketKey bool, err error) {
	errType := kind.New(kind.InvalidRequest, "Requests that modify an object encryption configuration require a valid new encryption type. Valid values are SSEKMS.")
	if doc == "" {
		return "", false, errType
	}
	types, err := xmlio.DecodeFields(doc, "ObjectEncryption", MaxBytes, "SSE-KMS/?", "SSE-S3/?")
	if err != nil {
		return "", false, err
	}
	if !types.Has("SSE-KMS") || types.Has("SSE-S3") {
		return "", false, errType
	}
	f, err := types["SSE-KMS"][0].Fields("KMSKeyArn?", "BucketKeyEnabled?")
	if err != nil {
		return "", false, err
	}
	if bucketKey, err = f.Bool("BucketKeyEnabled"); err != nil {
		return "", false, kind.New(kind.InvalidRequest, "The BucketKeyEnabled value isn't valid. Valid values are true or false.")
	}
	keyARN = f.TrimmedText("KMSKeyArn")
	if !strings.HasPrefix(keyARN, "arn:") || !strings.Contains(keyARN, ":key/") || len(keyARN) > MaxKeyID {
		return "", false, kind.New(kind.InvalidRequest, "Requests that modify an object's encryption type to SSE-KMS require a valid KMS key ARN: arn:aws:kms:REGION:ACCOUNT:key/NAME.")
	}
	return keyARN, bucketKey, nil
}
