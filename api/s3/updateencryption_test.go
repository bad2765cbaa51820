package s3

import (
	"encoding/json"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"holdfast/api/s3/params"
	"holdfast/internal/audit"
)

func encryptionBody(inner string) string { return "<ObjectEncryption>" + inner + "</ObjectEncryption>" }

func kmsEncryptionBody(arn string) string {
	return encryptionBody("<SSE-KMS><KMSKeyArn>" + arn + "</KMSKeyArn></SSE-KMS>")
}

func TestUpdateObjectEncryptionRejectsInvalidRequests(t *testing.T) {
	b := newTestServer(t).createDocsBucket("key")
	both, valid := slices.Concat(sourceSSECHeaders(1), ssecHeaders(2)), kmsEncryptionBody(b.server.cfg.KMSNames.ARN("k"))
	for name, c := range map[string]struct {
		body    string
		headers []string
		want    string
	}{
		"empty":            {"", nil, "valid new encryption type"},
		"to SSE-S3":        {encryptionBody("<SSE-S3/>"), nil, "valid new encryption type"},
		"key name":         {kmsEncryptionBody("finance"), nil, "valid KMS key ARN"},
		"only the old key": {"", sourceSSECHeaders(1), "send the old key"},
		"only the new key": {"", ssecHeaders(2), "send the old key"},
		"keys and body":    {valid, both, "must not have a body"},
		"method header":    {valid, []string{params.HeaderSSE, "aws:kms"}, "not supported for this operation"},
	} {
		r := b.do(put, "/docs/key?encryption", c.body, append(c.headers, "Content-Md5", md5Of(c.body))...)
		if r.StatusCode != 400 || !strings.Contains(r.message(), c.want) {
			t.Errorf("%s: %d %s", name, r.StatusCode, r.body)
		}
	}
	b.wantError(400, "InvalidRequest", b.do(put, "/docs/key?encryption", valid)) // no checksum
	b.wantStatus(200, b.do(put, "/docs/key?encryption", "", both...))
	block := "<ServerSideEncryptionConfiguration><Rule><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>"
	b.wantStatus(200, b.do(put, "/docs?encryption", block))
	b.wantError(403, "AccessDenied", b.do(put, "/docs/key?encryption", "", both...))
}

// Credentials that can write objects and settings must not be able to change keys.
func TestWriteWildcardsDoNotGrantKeyChanges(t *testing.T) {
	writer := userWithPolicy(t, allowPolicy("Action", "Put*", "Get*", "List*", "Delete*", "*Object"))
	b := newTestServer(t, withOtherIdentity(writer)).createDocsBucket("key")
	b.wantError(403, "AccessDenied", b.doAs(&otherCredentials, put, "/docs/key?encryption", "", slices.Concat(sourceSSECHeaders(1), ssecHeaders(2))...))
	for _, query := range []string{"register-customer-key=a", "retire-customer-key=a", "enforce-customer-keys=false"} {
		b.wantError(403, "AccessDenied", b.doAs(&otherCredentials, post, "/docs?"+query, "", ssecHeaders(1)...))
	}
}

func TestUpdateObjectEncryptionAuthorizesMasterKeyInBody(t *testing.T) {
	user := userWithPolicy(t, `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"s3:UpdateObjectEncryption","Resource":"*",
		 "Condition":{"StringLike":{"s3:x-amz-server-side-encryption-aws-kms-key-id":["*/both","*/s3-only"]}}},
		{"Effect":"Allow","Action":"kms:GenerateDataKey","Resource":["arn:aws:kms:*:*:key/both","arn:aws:kms:*:*:key/kms-only"]}]}`)
	b := newTestServer(t, withOtherIdentity(user)).createDocsBucket("key")
	for key, want := range map[string]int{"both": 200, "s3-only": 403, "kms-only": 403} {
		body := kmsEncryptionBody(b.server.cfg.KMSNames.ARN(key))
		b.wantStatus(want, b.doAs(&otherCredentials, put, "/docs/key?encryption", body, "Content-Md5", md5Of(body)))
	}
}

func TestAuditEntryDescribesKeyChange(t *testing.T) {
	rt := newRouter(routes())
	for rawQuery, want := range map[string]string{
		"register-customer-key=a":     `"keyName":"a"`,
		"retire-customer-key=b":       `"keyName":"b"`,
		"enforce-customer-keys=false": `"enforce":false`,
		// a key in place of the name
		"register-customer-key=" + strings.Repeat("ab", 32): `{"name":"","rx"`,
	} {
		c := &call{r: httptest.NewRequest(post, "/docs", nil), target: target{level: levelBucket}}
		c.query, _ = params.ParseQuery(nil, rawQuery)
		c.route = rt.find(c)
		var api audit.API
		if !strings.Contains(rawQuery, "abab") {
			api.StatusCode = 200
		}
		c.addKeyChangeToAudit(&api)
		if text, err := json.Marshal(&api); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: %s, %v", rawQuery, text, err)
		}
	}
}

// A policy can allow a listing because of its delimiter, so the delimiter must not be ignored.
func TestKeyUsageRejectsDelimiter(t *testing.T) {
	b := newTestServer(t).createDocsBucket("key")
	for _, listing := range []string{"customer-key-versions", "customer-key-uploads"} {
		b.wantStatus(200, b.do(get, "/docs?"+listing, ""))
		b.wantError(400, "InvalidArgument", b.do(get, "/docs?"+listing+"&delimiter=%2F", ""))
	}
}
