package s3

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// A proxy may use TLS to the server while its client uses plain HTTP.
func TestTLSFromProxyDoesNotImplySecureClient(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} }).createDocsBucket("k")
	b.wantStatus(400, b.do("PUT", "/docs/s", "x", append(ssecHeaders('k'), "X-Forwarded-Proto", "http")...))
	b.wantStatus(200, b.do("PUT", "/docs/s", "x", append(ssecHeaders('k'), "X-Forwarded-Proto", "https")...))
	b.wantStatus(200, b.do("PUT", "/docs/s", "x", ssecHeaders('k')...))
	b.wantStatus(204, b.do("PUT", "/docs?policy", `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::docs/*"},
		{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::docs/*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}]}`))
	b.wantStatus(403, b.send(b.request("GET", "/docs/k", "", "X-Forwarded-Proto", "http")))
	b.wantStatus(200, b.send(b.request("GET", "/docs/k", "")))
}

// replacingEngine replaces the copy source immediately after each Stat.
type replacingEngine struct{ *fakeEngine }

func (e replacingEngine) Stat(ctx context.Context, bucket, key, version string) (object.Info, error) {
	i, err := e.fakeEngine.Stat(ctx, bucket, key, version)
	e.mu.Lock()
	defer e.mu.Unlock()
	if o := e.objects["docs/src"]; o != nil && key == "src" {
		o.Tags, o.data = "secret=yes", []byte("the secret")
	}
	return i, err
}

func TestAttack_A6_CopyReauthorizesReplacedSource(t *testing.T) {
	who := userWithPolicy(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},
		{"Effect":"Deny","Action":"s3:GetObject","Resource":"*","Condition":{"StringEquals":{"s3:ExistingObjectTag/secret":"yes"}}}]}`)
	var fake *fakeEngine
	b := newTestServer(t, withOtherIdentity(who), func(c *Config) { fake = c.Engine.(*fakeEngine); c.Engine = replacingEngine{fake} }).createDocsBucket("src")
	for _, target := range []string{"/docs/dst", "/docs/up?partNumber=1&uploadId="} {
		if strings.HasSuffix(target, "=") {
			up := b.wantStatus(200, b.do("POST", "/docs/up?uploads", ""))
			_, id, _ := strings.Cut(up.body, "<UploadId>")
			id, _, _ = strings.Cut(id, "<")
			target += id
		}
		fake.objects["docs/src"].Tags = ""
		b.wantStatus(403, b.doAs(&otherCredentials, "PUT", target, "", "x-amz-copy-source", "/docs/src", "x-amz-tagging-directive", "REPLACE"))
	}
	if fake.objects["docs/dst"] != nil {
		t.Error("the secret was copied")
	}
}

// A caller who cannot decrypt an object must not get its plaintext checksum, which could be used to
// test guesses.
func TestAttack_A6_ChecksumRequiresKMSDecrypt(t *testing.T) {
	who := userWithPolicy(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},{"Effect":"Deny","Action":"kms:*","Resource":"*"}]}`)
	b := newTestServer(t, withOtherIdentity(who), func(c *Config) { c.KMSNames = kmsNames }).createDocsBucket("k")
	o := b.engine.objects["docs/k"]
	o.SSE = seal.SSE{Method: seal.SSEKMS, KeyID: "mine"}
	o.Checksum = &object.ChecksumValue{Algorithm: metapb.Checksum_SHA256, Type: metapb.Checksum_FULL_OBJECT, Value: "of the plaintext"}
	b.wantStatus(200, b.doAs(&otherCredentials, "HEAD", "/docs/k", ""))
	b.wantStatus(403, b.doAs(&otherCredentials, "HEAD", "/docs/k", "", "x-amz-checksum-mode", "ENABLED"))
	b.wantStatus(200, b.doAs(&otherCredentials, "GET", "/docs/k?attributes", "", "x-amz-object-attributes", "ObjectSize"))
	b.wantStatus(403, b.doAs(&otherCredentials, "GET", "/docs/k?attributes", "", "x-amz-object-attributes", "Checksum"))
}

// Object lock condition keys are populated from the request body as well as from the headers.
func TestAttack_A19_ObjectLockConditionKeys(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, allowPolicy("Action", "*"))))
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-bucket-object-lock-enabled", "true"))
	b.wantStatus(200, b.do("PUT", "/docs/k", "x"))
	deny := func(action, condition string) string {
		return `{"Effect":"Deny","Principal":"*","Action":"` + action + `","Resource":"arn:aws:s3:::docs/*","Condition":{` + condition + `}}`
	}
	b.wantStatus(204, b.do("PUT", "/docs?policy", `{"Version":"2012-10-17","Statement":[`+
		deny("s3:PutObjectRetention", `"NumericGreaterThan":{"s3:object-lock-remaining-retention-days":"10"}`)+","+
		deny("s3:PutObjectRetention", `"StringEquals":{"s3:object-lock-mode":"COMPLIANCE"}`)+","+
		deny("s3:PutObjectLegalHold", `"StringEquals":{"s3:object-lock-legal-hold":"ON"}`)+`]}`))
	date := func(days int) string { return testTime.AddDate(0, 0, days).Format("2006-01-02T15:04:05Z") }
	retention := func(mode string, days int) string {
		return "<Retention><Mode>" + mode + "</Mode><RetainUntilDate>" + date(days) + "</RetainUntilDate></Retention>"
	}
	for _, row := range []struct {
		status      int
		target, doc string
	}{
		{status: 403, target: "/docs/k?retention", doc: retention("COMPLIANCE", 5)},
		{status: 403, target: "/docs/k?retention", doc: retention("GOVERNANCE", 11)},
		{status: 200, target: "/docs/k?retention", doc: retention("GOVERNANCE", 10)},
		{status: 403, target: "/docs/k?legal-hold", doc: "<LegalHold><Status>ON</Status></LegalHold>"},
		{status: 200, target: "/docs/k?legal-hold", doc: "<LegalHold><Status>OFF</Status></LegalHold>"},
	} {
		b.wantStatus(row.status, b.doAs(&otherCredentials, "PUT", row.target, row.doc, "Content-Md5", md5Of(row.doc)))
	}
	for days, status := range map[int]int{11: 403, 9: 200} {
		b.wantStatus(status, b.doAs(&otherCredentials, "PUT", "/docs/new", "x", "Content-Md5", md5Of("x"), "x-amz-object-lock-mode", "GOVERNANCE", "x-amz-object-lock-retain-until-date", date(days)))
	}
	// The handler still reports errors in a body that authorization has already read.
	if r := b.wantStatus(400, b.doAs(&otherCredentials, "PUT", "/docs/k?retention", retention("GOVERNANCE", 5))); !strings.Contains(r.message(), "Content-MD5") {
		t.Errorf("got %s", r.body)
	}
}

// This is the policy that AWS recommends to prevent overwrites. It exempts the intermediate steps
// of a multipart upload.
func TestAttack_A6_PolicyCanRequireConditionalWrites(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, allowPolicy("Action", "*")))).createDocsBucket("src")
	b.wantStatus(204, b.do("PUT", "/docs?policy", strings.Replace(docsBucketPolicy("Deny", anyPrincipal, "s3:PutObject"), `"Resource"`,
		`"Condition":{"Null":{"s3:if-none-match":"true"},"Bool":{"s3:ObjectCreationOperation":"true"}},"Resource"`, 1)))
	never := []string{"If-None-Match", "*"}
	b.wantStatus(403, b.doAs(&otherCredentials, "PUT", "/docs/k", "x"))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/k", "x", never...))
	b.wantStatus(403, b.doAs(&otherCredentials, "PUT", "/docs/copy", "", "x-amz-copy-source", "/docs/src"))
	b.wantStatus(403, b.post(newBrowserForm()))
	up := b.wantStatus(200, b.doAs(&otherCredentials, "POST", "/docs/up?uploads", ""))
	_, id, _ := strings.Cut(up.body, "<UploadId>")
	id, _, _ = strings.Cut(id, "<")
	part := b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/up?partNumber=1&uploadId="+id, "x"))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs/up?partNumber=2&uploadId="+id, "", "x-amz-copy-source", "/docs/src"))
	parts := "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + part.Header.Get("ETag") + "</ETag></Part></CompleteMultipartUpload>"
	b.wantStatus(403, b.doAs(&otherCredentials, "POST", "/docs/up?uploadId="+id, parts))
	b.wantStatus(200, b.doAs(&otherCredentials, "POST", "/docs/up?uploadId="+id, parts, never...))
}

func TestLocationConstraintConditionKey(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, denyIf("CreateBucket", `"StringEquals":{"s3:LocationConstraint":"us-east-1"}`))))
	const here = "<CreateBucketConfiguration><LocationConstraint>us-east-1</LocationConstraint></CreateBucketConfiguration>"
	b.wantStatus(403, b.doAs(&otherCredentials, "PUT", "/docs", here))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs", ""))
	b = newTestServer(t, withOtherIdentity(userWithPolicy(t, denyIf("CreateBucket", `"StringNotEquals":{"s3:LocationConstraint":"us-east-1"}`))))
	b.wantStatus(403, b.doAs(&otherCredentials, "PUT", "/docs", ""))
	b.wantStatus(200, b.doAs(&otherCredentials, "PUT", "/docs", here))
}

func TestSSECBlockRejectsPartsOfExistingUpload(t *testing.T) {
	b := newTestServer(t).createDocsBucket("src")
	up := b.wantStatus(200, b.do("POST", "/docs/k?uploads", "", ssecHeaders('k')...))
	_, id, _ := strings.Cut(up.body, "<UploadId>")
	id, _, _ = strings.Cut(id, "<")
	part := "/docs/k?partNumber=1&uploadId=" + id
	b.wantStatus(200, b.do("PUT", part, "x", ssecHeaders('k')...))
	b.wantStatus(200, b.do("PUT", "/docs?encryption", `<ServerSideEncryptionConfiguration><Rule><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>`))
	b.wantStatus(403, b.do("PUT", part, "x", ssecHeaders('k')...))
	b.wantStatus(403, b.do("PUT", part, "", append(ssecHeaders('k'), "x-amz-copy-source", "/docs/src")...))
}
