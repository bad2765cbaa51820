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
func TestAProxyThatEncryptsAnewVouchesForNothing(t *testing.T) {
	b := newBench(t, func(c *Config) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} }).fill("k")
	b.want(400, b.do("PUT", "/docs/s", "x", append(ssec('k'), "X-Forwarded-Proto", "http")...))
	b.want(200, b.do("PUT", "/docs/s", "x", append(ssec('k'), "X-Forwarded-Proto", "https")...))
	b.want(200, b.do("PUT", "/docs/s", "x", ssec('k')...))
	b.want(204, b.do("PUT", "/docs?policy", `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::docs/*"},
		{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::docs/*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}]}`))
	b.want(403, b.send(b.request("GET", "/docs/k", "", "X-Forwarded-Proto", "http")))
	b.want(200, b.send(b.request("GET", "/docs/k", "")))
}

// replacingEngine replaces the copy source immediately after each Stat.
type swift struct{ *fakeEngine }

func (e swift) Stat(ctx context.Context, bucket, key, version string) (object.Info, error) {
	i, err := e.fakeEngine.Stat(ctx, bucket, key, version)
	e.mu.Lock()
	defer e.mu.Unlock()
	if o := e.objects["docs/src"]; o != nil && key == "src" {
		o.Tags, o.data = "secret=yes", []byte("the secret")
	}
	return i, err
}

func TestAttack_A6_ACopyIsOfWhatWasAllowed(t *testing.T) {
	who := userWith(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},
		{"Effect":"Deny","Action":"s3:GetObject","Resource":"*","Condition":{"StringEquals":{"s3:ExistingObjectTag/secret":"yes"}}}]}`)
	var fake *fakeEngine
	b := newBench(t, as(who), func(c *Config) { fake = c.Engine.(*fakeEngine); c.Engine = swift{fake} }).fill("src")
	for _, target := range []string{"/docs/dst", "/docs/up?partNumber=1&uploadId="} {
		if strings.HasSuffix(target, "=") {
			up := b.want(200, b.do("POST", "/docs/up?uploads", ""))
			_, id, _ := strings.Cut(up.body, "<UploadId>")
			id, _, _ = strings.Cut(id, "<")
			target += id
		}
		fake.objects["docs/src"].Tags = ""
		b.want(403, b.doAs(&otherCredentials, "PUT", target, "", "x-amz-copy-source", "/docs/src", "x-amz-tagging-directive", "REPLACE"))
	}
	if fake.objects["docs/dst"] != nil {
		t.Error("the secret was copied")
	}
}

// A caller who cannot decrypt an object must not get its plaintext checksum, which could be used to
// test guesses.
func TestAttack_A6_AChecksumIsOfThePlaintext(t *testing.T) {
	who := userWith(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},{"Effect":"Deny","Action":"kms:*","Resource":"*"}]}`)
	b := newBench(t, as(who), func(c *Config) { c.KMSNames = kmsNames }).fill("k")
	o := b.engine.objects["docs/k"]
	o.SSE = seal.SSE{Method: seal.SSEKMS, KeyID: "mine"}
	o.Checksum = &object.ChecksumValue{Algorithm: metapb.Checksum_SHA256, Type: metapb.Checksum_FULL_OBJECT, Value: "of the plaintext"}
	b.want(200, b.doAs(&otherCredentials, "HEAD", "/docs/k", ""))
	b.want(403, b.doAs(&otherCredentials, "HEAD", "/docs/k", "", "x-amz-checksum-mode", "ENABLED"))
	b.want(200, b.doAs(&otherCredentials, "GET", "/docs/k?attributes", "", "x-amz-object-attributes", "ObjectSize"))
	b.want(403, b.doAs(&otherCredentials, "GET", "/docs/k?attributes", "", "x-amz-object-attributes", "Checksum"))
}

// Object lock condition keys are populated from the request body as well as from the headers.
func TestAttack_A19_PoliciesSeeWhatALockAsksFor(t *testing.T) {
	b := newBench(t, as(userWith(t, allow("Action", "*"))))
	b.want(200, b.do("PUT", "/docs", "", "x-amz-bucket-object-lock-enabled", "true"))
	b.want(200, b.do("PUT", "/docs/k", "x"))
	deny := func(action, condition string) string {
		return `{"Effect":"Deny","Principal":"*","Action":"` + action + `","Resource":"arn:aws:s3:::docs/*","Condition":{` + condition + `}}`
	}
	b.want(204, b.do("PUT", "/docs?policy", `{"Version":"2012-10-17","Statement":[`+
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
		b.want(row.status, b.doAs(&otherCredentials, "PUT", row.target, row.doc, "Content-Md5", md5Of(row.doc)))
	}
	for days, status := range map[int]int{11: 403, 9: 200} {
		b.want(status, b.doAs(&otherCredentials, "PUT", "/docs/new", "x", "Content-Md5", md5Of("x"), "x-amz-object-lock-mode", "GOVERNANCE", "x-amz-object-lock-retain-until-date", date(days)))
	}
	// The handler still reports errors in a body that authorization has already read.
	if r := b.want(400, b.doAs(&otherCredentials, "PUT", "/docs/k?retention", retention("GOVERNANCE", 5))); !strings.Contains(r.message(), "Content-MD5") {
		t.Errorf("got %s", r.body)
	}
}

// This is the policy that AWS recommends to prevent overwrites. It exempts the intermediate steps
// of a multipart upload.
func TestAttack_A6_EveryWriteCanBeMadeConditional(t *testing.T) {
	b := newBench(t, as(userWith(t, allow("Action", "*")))).fill("src")
	b.want(204, b.do("PUT", "/docs?policy", strings.Replace(policyFor("Deny", everybody, "s3:PutObject"), `"Resource"`,
		`"Condition":{"Null":{"s3:if-none-match":"true"},"Bool":{"s3:ObjectCreationOperation":"true"}},"Resource"`, 1)))
	never := []string{"If-None-Match", "*"}
	b.want(403, b.doAs(&otherCredentials, "PUT", "/docs/k", "x"))
	b.want(200, b.doAs(&otherCredentials, "PUT", "/docs/k", "x", never...))
	b.want(403, b.doAs(&otherCredentials, "PUT", "/docs/copy", "", "x-amz-copy-source", "/docs/src"))
	b.want(403, b.post(newBrowserForm()))
	up := b.want(200, b.doAs(&otherCredentials, "POST", "/docs/up?uploads", ""))
	_, id, _ := strings.Cut(up.body, "<UploadId>")
	id, _, _ = strings.Cut(id, "<")
	part := b.want(200, b.doAs(&otherCredentials, "PUT", "/docs/up?partNumber=1&uploadId="+id, "x"))
	b.want(200, b.doAs(&otherCredentials, "PUT", "/docs/up?partNumber=2&uploadId="+id, "", "x-amz-copy-source", "/docs/src"))
	parts := "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + part.Header.Get("ETag") + "</ETag></Part></CompleteMultipartUpload>"
	b.want(403, b.doAs(&otherCredentials, "POST", "/docs/up?uploadId="+id, parts))
	b.want(200, b.doAs(&otherCredentials, "POST", "/docs/up?uploadId="+id, parts, never...))
}

func TestPoliciesSeeWhereABucketIsAskedToBe(t *testing.T) {
	b := newBench(t, as(userWith(t, denyIf("CreateBucket", `"StringEquals":{"s3:LocationConstraint":"us-east-1"}`))))
	const here = "<CreateBucketConfiguration><LocationConstraint>us-east-1</LocationConstraint></CreateBucketConfiguration>"
	b.want(403, b.doAs(&otherCredentials, "PUT", "/docs", here))
	b.want(200, b.doAs(&otherCredentials, "PUT", "/docs", ""))
	b = newBench(t, as(userWith(t, denyIf("CreateBucket", `"StringNotEquals":{"s3:LocationConstraint":"us-east-1"}`))))
	b.want(403, b.doAs(&otherCredentials, "PUT", "/docs", ""))
	b.want(200, b.doAs(&otherCredentials, "PUT", "/docs", here))
}

func TestABucketThatBlocksCustomersKeysTakesNoMoreParts(t *testing.T) {
	b := newBench(t).fill("src")
	up := b.want(200, b.do("POST", "/docs/k?uploads", "", ssec('k')...))
	_, id, _ := strings.Cut(up.body, "<UploadId>")
	id, _, _ = strings.Cut(id, "<")
	part := "/docs/k?partNumber=1&uploadId=" + id
	b.want(200, b.do("PUT", part, "x", ssec('k')...))
	b.want(200, b.do("PUT", "/docs?encryption", `<ServerSideEncryptionConfiguration><Rule><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>`))
	b.want(403, b.do("PUT", part, "x", ssec('k')...))
	b.want(403, b.do("PUT", part, "", append(ssec('k'), "x-amz-copy-source", "/docs/src")...))
}
