package s3

import (
	"encoding/xml"
	"strings"
	"testing"
)

// elements returns the elements of an error response by name.
func (r reply) elements() map[string]string {
	var e struct {
		All []struct {
			XMLName xml.Name
			Text    string `xml:",chardata"`
		} `xml:",any"`
	}
	_ = xml.Unmarshal([]byte(r.body), &e)
	all := map[string]string{}
	for _, one := range e.All {
		all[one.XMLName.Local] = one.Text
	}
	return all
}

// The expected responses were recorded from AWS. SDKs depend on the status and code, and some also
// read the detail elements.
func TestErrorResponsesMatchAWS(t *testing.T) {
	b := newServerWithObject(t)
	b.engine.objects["docs/ten"].partLens, b.engine.objects["docs/ten"].Parts = []int64{4, 6}, 2
	for _, row := range []struct {
		method, target, body, headers string // headers: name=value, separated by |
		status                        int
		code, elements                string // elements: same format as headers
	}{
		{"GET", "/none/k", "", "", 404, "NoSuchBucket", "BucketName=none"},
		{"GET", "/docs/none", "", "", 404, "NoSuchKey", "Key=none"},
		{"GET", "/docs/none?versionId=00000000000000000000000000000000", "", "", 404, "NoSuchVersion", "Key=none|VersionId=00000000000000000000000000000000"},
		{"GET", "/docs/ten?versionId=", "", "", 400, "InvalidArgument", "ArgumentName=versionId|ArgumentValue="},
		{"GET", "/docs/ten", "", "Range=bytes=100-200", 416, "InvalidRange", "ActualObjectSize=10|RangeRequested=bytes=100-200"},
		{"GET", "/docs/empty", "", "Range=bytes=0-", 416, "InvalidRange", "ActualObjectSize=0|RangeRequested=bytes=0-"},
		{"GET", "/docs/ten?partNumber=3", "", "", 416, "InvalidPartNumber", "ActualPartCount=2|PartNumberRequested=3"},
		{"GET", "/docs/ten?partNumber=-1", "", "", 400, "InvalidArgument", "ArgumentName=partNumber|ArgumentValue=-1"},
		{"GET", "/docs/ten", "", `If-Match="x"|If-Unmodified-Since=Sun, 22 Nov 2020 10:30:00 GMT`, 412, "PreconditionFailed", "Condition=If-Match"},
		{"GET", "/docs/ten", "", "If-Unmodified-Since=Sun, 22 Nov 2020 10:30:00 GMT", 412, "PreconditionFailed", "Condition=If-Unmodified-Since"},
		{"PUT", "/docs/ten", "x", "If-None-Match=*", 412, "PreconditionFailed", "Condition=If-None-Match"},
		{"PUT", "/docs/none", "x", `If-Match="x"`, 404, "NoSuchKey", "Key=none"},
		{"PUT", "/docs/k", "", "x-amz-copy-source=docs/gone", 404, "NoSuchKey", "Key=gone"},
		{"PUT", "/docs/k", "", "x-amz-copy-source=gone/ten", 404, "NoSuchBucket", "BucketName=gone"},
		{"PUT", "/docs/k", "", `x-amz-copy-source=docs/ten|x-amz-copy-source-if-match="x"`, 412, "PreconditionFailed", "Condition=x-amz-copy-source-If-Match"},
		{"PUT", "/docs/k", "", "x-amz-storage-class=OUTPOSTS", 400, "InvalidStorageClass", "StorageClassRequested=OUTPOSTS"},
		{"PUT", "/docs/k", "", "Content-MD5=000", 400, "InvalidDigest", "Content-MD5=000"},
		{"PUT", "/docs/k", "", "x-amz-meta-a=" + strings.Repeat("m", 2100), 400, "MetadataTooLarge", "Size=2101|MaxSizeAllowed=2048"},
		{"PUT", "/docs/" + strings.Repeat("k", 1025), "", "", 400, "KeyTooLongError", "Size=1025|MaxSizeAllowed=1024"},
		{"PUT", "/docs/k", "", "x-amz-tagging=a=1&a=2", 400, "InvalidArgument", "ArgumentName=x-amz-tagging|ArgumentValue=a=1&a=2"},
		{"PUT", "/docs/k", "", "x-amz-tagging=a!=1", 400, "InvalidTag", "TagKey=a!"},
		{"PUT", "/docs/k?uploadId=fake&partNumber=1", "", "", 404, "NoSuchUpload", "UploadId=fake"},
		{"PUT", "/docs?tagging", "<Tagging><TagSet><Tag><Key>k</Key><Value>a!</Value></Tag></TagSet></Tagging>", "", 400, "InvalidTag", "TagKey=k|TagValue=a!"},
		{"PUT", "/docs?tagging", "<Tagging><TagSet><Tag><Key>k</Key><Value>a</Value></Tag></TagSet></Tagging>", "", 204, "", ""},
		{"PUT", "/docs?tagging", "<Tagging><TagSet/></Tagging>", "", 204, "", ""},
		{"GET", "/docs?tagging", "", "", 404, "NoSuchTagSet", "BucketName=docs"},
		{"GET", "/docs?cors", "", "", 404, "NoSuchCORSConfiguration", "BucketName=docs"},
		{"GET", "/docs?encoding-type=value", "", "", 400, "InvalidArgument", "ArgumentName=encoding-type|ArgumentValue=value"},
		{"GET", "/docs?list-type=2&encoding-type=", "", "", 400, "InvalidArgument", "ArgumentName=encoding-type|ArgumentValue="},
		{"GET", "/docs?list-type=2&continuation-token=", "", "", 400, "InvalidArgument", "ArgumentName=continuation-token"},
		{"GET", "/docs?versions&version-id-marker=0", "", "", 400, "InvalidArgument", "ArgumentName=version-id-marker|ArgumentValue=0"},
		{"PATCH", "/docs/ten", "", "", 405, "MethodNotAllowed", "Method=PATCH|ResourceType=OBJECT"},
		{"OPTIONS", "/docs/ten", "", "Origin=http://a|Access-Control-Request-Method=PUT", 403, "AccessForbidden", "Method=PUT|ResourceType=OBJECT"},
		{"OPTIONS", "/docs", "", "Origin=http://a", 403, "AccessForbidden", "Method=OPTIONS|ResourceType=BUCKET"},
		{"GET", "/docs/ten?legal-hold", "", "", 400, "InvalidRequest", ""},
		{"POST", "/docs", "x", "Content-Type=text/html", 412, "PreconditionFailed", "Condition=Bucket POST must be of the enclosure-type multipart/form-data"},
	} {
		var pairs []string
		for pair := range strings.SplitSeq(row.headers, "|") {
			if name, value, ok := strings.Cut(pair, "="); ok {
				pairs = append(pairs, name, value)
			}
		}
		got := b.do(row.method, row.target, row.body, pairs...)
		if got.StatusCode != row.status || got.code() != row.code {
			t.Errorf("%s %.40s %.60s: %d %s, want %d %s", row.method, row.target, row.headers, got.StatusCode, got.body, row.status, row.code)
			continue
		}
		have := got.elements()
		for pair := range strings.SplitSeq(row.elements, "|") {
			name, value, _ := strings.Cut(pair, "=")
			if text, there := have[name]; name != "" && (!there || text != value) {
				t.Errorf("%s %.40s %.60s: %s is %q, want %q", row.method, row.target, row.headers, name, text, value)
			}
		}
	}
}

// Error responses must never include an SSE-C key from the request.
func TestErrorsDoNotEchoSecrets(t *testing.T) {
	b := newServerWithObject(t)
	const key, sum = "c2VjcmV0IHNlY3JldCBzZWNyZXQgc2VjcmV0IHNlY3I=", "AAAAAAAAAAAAAAAAAAAAAA=="
	const customer = "x-amz-server-side-encryption-customer-"
	for _, pairs := range [][]string{
		{customer + "algorithm", "KMS", customer + "key", key, customer + "key-MD5", sum},
		{customer + "algorithm", "AES256", customer + "key", key, customer + "key-MD5", sum},
		{customer + "algorithm", "AES256", customer + "key", key},
		{customer + "key", key, customer + "key-MD5", sum},
		{customer + "algorithm", "AES256", customer + "key", key + key, customer + "key-MD5", sum},
	} {
		for _, method := range []string{"GET", "PUT"} {
			got := b.do(method, "/docs/ten", "", pairs...)
			if got.StatusCode < 400 || strings.Contains(got.body, key[:20]) || got.elements()["ArgumentName"] != "x-amz-server-side-encryption" {
				t.Errorf("%s with %v: %d %s", method, pairs, got.StatusCode, got.body)
			}
		}
	}
}

// GetObjectLegalHold distinguishes a released hold from one that was never set.
func TestLegalHoldReleasedVersusUnset(t *testing.T) {
	b := newTestServer(t)
	b.wantStatus(200, b.do("PUT", "/docs", "", "x-amz-bucket-object-lock-enabled", "true"))
	b.wantStatus(200, b.do("PUT", "/docs/k", "x"))
	hold := func(status string) { // with Content-MD5, as real clients send it
		t.Helper()
		body := "<LegalHold><Status>" + status + "</Status></LegalHold>"
		b.wantStatus(200, b.do("PUT", "/docs/k?legal-hold", body, "Content-MD5", md5Of(body)))
	}
	b.wantError(404, "NoSuchObjectLockConfiguration", b.do("GET", "/docs/k?legal-hold", ""))
	for _, status := range []string{"ON", "OFF", "ON", "OFF"} {
		hold(status)
		if got := b.wantStatus(200, b.do("GET", "/docs/k?legal-hold", "")); !strings.Contains(got.body, "<Status>"+status+"</Status>") {
			t.Errorf("%s became %s", status, got.body)
		}
		h := b.wantStatus(200, b.do("HEAD", "/docs/k", "")).Header
		if h.Get("X-Amz-Object-Lock-Legal-Hold") != status || h.Get("X-Amz-Object-Lock-Mode") != "" {
			t.Errorf("hold %s: HEAD has %v", status, h)
		}
		b.wantError(404, "NoSuchObjectLockConfiguration", b.do("GET", "/docs/k?retention", ""))
	}
	b.wantStatus(200, b.do("PUT", "/docs/up", "x", "x-amz-object-lock-legal-hold", "OFF"))
	if got := b.wantStatus(200, b.do("GET", "/docs/up?legal-hold", "")); !strings.Contains(got.body, "OFF") {
		t.Errorf("an upload without a hold became %s", got.body)
	}
}
