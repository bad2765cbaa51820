package s3

import (
	"fmt"
	"slices"
	"testing"

	"holdfast/api/s3/params"
	"holdfast/internal/kind"
)

const (
	conditionSSE      = "s3:x-amz-server-side-encryption"
	conditionKeyID    = conditionSSE + "-aws-kms-key-id"
	conditionCustomer = conditionSSE + "-customer-algorithm"
)

func denyPutStatement(operator, key, value string) string {
	return fmt.Sprintf(`{"Effect":"Deny","Action":"s3:PutObject","Resource":"*","Condition":{%q:{%q:%q}}}`, operator, key, value)
}

// newUploadPolicyServer returns a server whose other user may perform action, unless deny matches.
func newUploadPolicyServer(t *testing.T, action, deny string) *testServer {
	user := userWithPolicy(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"`+action+`","Resource":"*"},`+deny+`]}`)
	return newTestServer(t, withOtherIdentity(user)).createDocsBucket("source")
}

// continueUpload sends UploadPart, UploadPartCopy and CompleteMultipartUpload for the nth upload.
func (ts *testServer) continueUpload(n int, headers ...string) []reply {
	target := fmt.Sprintf("/docs/k?uploadId=%032x", n)
	part := ts.doAs(&otherCredentials, put, target+"&partNumber=1", "data", headers...)
	copied := ts.doAs(&otherCredentials, put, target+"&partNumber=2", "", append([]string{params.HeaderCopySource, "docs/source"}, headers...)...)
	list := "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + part.Header.Get("ETag") + "</ETag></Part></CompleteMultipartUpload>"
	if part.StatusCode == 200 {
		headers = nil // the completion needs no SSE-C key
	}
	return []reply{part, copied, ts.doAs(&otherCredentials, post, target, list, headers...)}
}

func TestPartsAreAuthorizedWithEncryptionOfUpload(t *testing.T) {
	aes := []string{params.HeaderSSE, "AES256"}
	kms := func(keyID string) []string {
		return []string{params.HeaderSSE, "aws:kms", params.HeaderSSE + "-Aws-Kms-Key-Id", keyID}
	}
	arn := newTestServer(t).server.cfg.KMSNames.ARN("finance")
	for name, c := range map[string]struct {
		deny            string
		allowed, denied []string // headers of CreateMultipartUpload
		part            []string // headers of the allowed upload's parts
		bucketDefault   bool
	}{
		"any method":           {deny: denyPutStatement("Null", conditionSSE, "true"), allowed: aes},
		"contradicting header": {deny: denyPutStatement("StringNotEquals", conditionSSE, "aws:kms"), allowed: kms("finance"), denied: aes, part: aes},
		"key ARN":              {deny: denyPutStatement("StringNotEquals", conditionKeyID, arn), allowed: kms(arn), denied: kms("other")},
		"key name":             {deny: denyPutStatement("StringNotEquals", conditionKeyID, "finance"), allowed: kms("finance"), denied: kms("other")},
		"key alias":            {deny: denyPutStatement("StringNotEquals", conditionKeyID, "alias/finance"), allowed: kms("alias/finance"), denied: aes},
		"default key":          {deny: denyPutStatement("Null", conditionKeyID, "false"), allowed: kms("")[:2], denied: kms("other")},
		"bucket default":       {deny: denyPutStatement("Null", conditionSSE, "false"), denied: kms("other"), bucketDefault: true},
		"SSE-C required":       {deny: denyPutStatement("Null", conditionCustomer, "true"), allowed: ssecHeaders(1), part: ssecHeaders(1)},
		"SSE-C forbidden":      {deny: denyPutStatement("Null", conditionCustomer, "false"), denied: ssecHeaders(1)},
	} {
		t.Run(name, func(t *testing.T) {
			b := newUploadPolicyServer(t, "*", c.deny)
			if c.bucketDefault {
				b.wantStatus(200, b.do(put, "/docs?encryption", "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"+
					"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"))
			}
			b.wantStatus(200, b.doAs(&otherCredentials, post, "/docs/k?uploads", "", c.allowed...))
			b.wantStatus(403, b.doAs(&otherCredentials, post, "/docs/k?uploads", "", c.denied...))
			b.wantStatus(200, b.do(post, "/docs/k?uploads", "", c.denied...))
			for _, r := range b.continueUpload(1, c.part...) {
				b.wantStatus(200, r)
			}
			for _, r := range b.continueUpload(2, c.allowed...) {
				b.wantError(403, "AccessDenied", r)
			}
		})
	}
}

func TestDenialDoesNotRevealUpload(t *testing.T) {
	b := newUploadPolicyServer(t, "s3:GetObject", denyPutStatement("Null", conditionSSE, "true"))
	b.wantStatus(200, b.do(post, "/docs/k?uploads", "", params.HeaderSSE, "AES256"))
	missing := b.continueUpload(2)
	for i, r := range b.continueUpload(1) {
		if b.wantError(403, "AccessDenied", r).message() != b.wantError(403, "AccessDenied", missing[i]).message() {
			t.Errorf("existing upload: %s\nmissing upload: %s", r.message(), missing[i].message())
		}
	}
}

func TestWriterReceivesErrorOfUploadLookup(t *testing.T) {
	for _, absent := range []string{"true", "false"} {
		b := newUploadPolicyServer(t, "*", denyPutStatement("Null", conditionSSE, absent))
		for _, r := range b.continueUpload(1) {
			b.wantError(404, "NoSuchUpload", r)
		}
		b.wantStatus(200, b.do(post, "/docs/k?uploads", "", params.HeaderSSE, "AES256"))
		b.engine.fail = map[string]error{"UploadEncryption": kind.New(kind.Unavailable, "no leader")}
		for _, r := range b.continueUpload(1) {
			b.wantStatus(503, r)
		}
	}
}

func TestUploadIsNotLookedUpWithoutEncryptionCondition(t *testing.T) {
	b := newUploadPolicyServer(t, "*", denyPutStatement("Bool", "aws:SecureTransport", "false"))
	b.wantStatus(200, b.do(post, "/docs/k?uploads", ""))
	b.wantStatus(200, b.continueUpload(1)[2])
	if calls := b.engineCalls(); slices.Contains(calls, "UploadEncryption") {
		t.Errorf("engine calls: %v", calls)
	}
}
