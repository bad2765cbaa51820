package s3

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"holdfast/identity/sigv4"
)

const docsTagsPath = "/v20180820/tags/arn%3Aaws%3As3%3A%3A%3Adocs"

// doControl sends an S3 Control request as SDKs do, with the account ID in a header and as a host
// name prefix.
func (ts *testServer) doControl(c *sigv4.Credentials, method, target, body string) reply {
	ts.t.Helper()
	return ts.doAs(c, method, target, body, "X-Amz-Account-Id", rootAccount.ID, "Host", rootAccount.ID+".s3.test")
}

func tagRequest(pairs ...string) string {
	var s strings.Builder
	for _, p := range pairs {
		k, v, _ := strings.Cut(p, "=")
		s.WriteString("<Tag><Key>" + k + "</Key><Value>" + v + "</Value></Tag>")
	}
	return `<TagResourceRequest xmlns="http://awss3control.amazonaws.com/doc/2018-08-20/"><Tags>` + s.String() + "</Tags></TagResourceRequest>"
}

func TestS3ControlBucketTags(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.Domains = []string{"s3.test"} }).createDocsBucket()
	list := func(want ...string) {
		t.Helper()
		got := b.wantStatus(200, b.doControl(&testCredentials, "GET", docsTagsPath, ""))
		tags := strings.TrimSuffix(tagRequest(want...), "</TagResourceRequest>")
		if _, inner, _ := strings.Cut(tags, "<Tags>"); !strings.Contains(got.body, "<Tags>"+inner+"</ListTagsForResourceResult>") {
			t.Errorf("got %s, want %v", got.body, want)
		}
	}
	list()
	b.wantStatus(204, b.doControl(&testCredentials, "POST", docsTagsPath, tagRequest("a=1", "b c=")))
	b.wantStatus(204, b.doControl(&testCredentials, "POST", docsTagsPath, tagRequest("a=2", "d=3")))
	list("a=2", "b c=", "d=3")
	if got := b.wantStatus(200, b.do("GET", "/docs?tagging", "")); !strings.Contains(got.body, "<Key>a</Key><Value>2</Value>") {
		t.Errorf("GetBucketTagging: %s", got.body)
	}
	b.wantStatus(204, b.doControl(&testCredentials, "DELETE", docsTagsPath+"?tagKeys=a&tagKeys=b%20c&tagKeys=none", ""))
	list("d=3")
	b.wantStatus(204, b.doControl(&testCredentials, "DELETE", docsTagsPath+"?tagKeys=d", ""))
	b.wantError(404, "NoSuchTagSet", b.do("GET", "/docs?tagging", ""))

	// Without the account header, the same path addresses an object in a bucket named v20180820.
	b.wantStatus(200, b.do("PUT", "/v20180820", ""))
	b.wantStatus(200, b.do("PUT", docsTagsPath, "x"))
}

func TestConcurrentTaggingKeepsAllTags(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	var all sync.WaitGroup
	for _, tag := range []string{"a=1", "b=2", "c=3", "d=4"} {
		all.Go(func() {
			if got := b.doControl(&testCredentials, "POST", docsTagsPath, tagRequest(tag)); got.StatusCode != 204 {
				t.Errorf("%s: %d %s", tag, got.StatusCode, got.body)
			}
		})
	}
	all.Wait()
	if got := b.doControl(&testCredentials, "GET", docsTagsPath, ""); strings.Count(got.body, "<Tag>") != 4 {
		t.Errorf("not all tags are there: %s", got.body)
	}
}

func TestS3ControlErrorEnvelope(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	for name, c := range map[string]struct {
		method, target, body string
		status               int
		code                 string
	}{
		"no such bucket":     {"GET", strings.Replace(docsTagsPath, "docs", "none", 1), "", 404, "NoSuchResource"},
		"duplicate":          {"POST", docsTagsPath, tagRequest("a=1", "a=1"), 400, "InvalidTag"},
		"reserved":           {"POST", docsTagsPath, tagRequest("aws:a=1"), 400, "InvalidTag"},
		"invalid value":      {"POST", docsTagsPath, tagRequest("a=1,2"), 400, "InvalidTag"},
		"tag without value":  {"POST", docsTagsPath, strings.Replace(tagRequest("a=1"), "<Value>1</Value>", "", 1), 400, "MalformedXML"},
		"no XML":             {"POST", docsTagsPath, "tags", 400, "MalformedXML"},
		"not an ARN":         {"GET", "/v20180820/tags/docs", "", 400, "InvalidRequest"},
		"access point":       {"GET", "/v20180820/tags/arn:aws:s3:us-east-1:111122223333:accesspoint/a", "", 501, "NotImplemented"},
		"another operation":  {"GET", "/v20180820/accesspoint", "", 501, "NotImplemented"},
		"another method":     {"PUT", docsTagsPath, "", 501, "NotImplemented"},
		"account's settings": {"GET", "/v20180820/configuration/publicAccessBlock", "", 501, "NotImplemented"},
	} {
		got := b.doControl(&testCredentials, c.method, c.target, c.body)
		if got.StatusCode != c.status || !strings.Contains(got.body, "<ErrorResponse><Error><Code>"+c.code+"</Code><Message>") ||
			!strings.Contains(got.body, "</Error><RequestId>"+got.Header.Get("x-amz-request-id")+"</RequestId>") {
			t.Errorf("%s: %d %s, want %d %s", name, got.StatusCode, got.body, c.status, c.code)
		}
	}
	for name, c := range map[string]*sigv4.Credentials{"nobody": nil, "wrong secret": {AccessKey: testCredentials.AccessKey, SecretKey: "x"}} {
		if got := b.doControl(c, "GET", docsTagsPath, ""); got.StatusCode != 403 || !strings.HasPrefix(got.body[strings.Index(got.body, "<Err"):], "<ErrorResponse>") {
			t.Errorf("%s: %d %s", name, got.StatusCode, got.body)
		}
	}
	r := b.request("GET", docsTagsPath, "", "X-Amz-Account-Id", "999999999999")
	signHeader(testCredentials)(r)
	if got := b.send(r); got.StatusCode != 403 {
		t.Errorf("an account that has nothing to do with the bucket: %d %s", got.StatusCode, got.body)
	}
}

// The required actions match AWS, and the tags being set or removed are available as condition
// keys.
func TestS3ControlPermissions(t *testing.T) {
	for name, c := range map[string]struct {
		statement           string
		list, tag, tagOther int
	}{
		"none":      {`"Action":["s3:GetBucketTagging","s3:PutBucketTagging"]`, 403, 403, 403},
		"read":      {`"Action":"s3:ListTagsForResource"`, 200, 403, 403},
		"one key":   {`"Action":"s3:TagResource","Condition":{"ForAllValues:StringEquals":{"aws:TagKeys":"team"}}`, 403, 204, 403},
		"a value":   {`"Action":"s3:TagResource","Condition":{"StringEquals":{"aws:RequestTag/team":"red"}}`, 403, 204, 403},
		"all of it": {`"Action":"s3:*"`, 200, 204, 204},
	} {
		who := userWithPolicy(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Resource":"arn:aws:s3:::docs",`+c.statement+`}]}`)
		b := newTestServer(t, withOtherIdentity(who)).createDocsBucket()
		for what, r := range map[string]struct {
			got  reply
			want int
		}{
			"list":      {b.doControl(&otherCredentials, http.MethodGet, docsTagsPath, ""), c.list},
			"tag":       {b.doControl(&otherCredentials, http.MethodPost, docsTagsPath, tagRequest("team=red")), c.tag},
			"tag other": {b.doControl(&otherCredentials, http.MethodPost, docsTagsPath, tagRequest("cost=1")), c.tagOther},
		} {
			if r.got.StatusCode != r.want {
				t.Errorf("%s, %s: %d, want %d: %s", name, what, r.got.StatusCode, r.want, r.got.body)
			}
		}
	}
}
