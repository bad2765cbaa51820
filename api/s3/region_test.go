package s3

import (
	"strings"
	"testing"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
)

// SDKs retry with a signature for the region in the header.
func TestErrorsIncludeSigningRegion(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.Region = "eu-central-1" })
	for _, method := range []string{"GET", "HEAD", "PUT", "DELETE"} {
		for _, target := range []string{"/docs", "/docs/k"} {
			r := b.request(method, target, "")
			sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
			presigned := b.request(method, target, "")
			presigned.URL = sigv4.Presign(presigned, testCredentials, "us-east-1", "s3", testTime, time.Minute)
			for _, got := range []reply{b.wantStatus(400, b.send(r)), b.wantStatus(400, b.send(presigned))} {
				if region := got.Header.Get("x-amz-bucket-region"); region != "eu-central-1" {
					t.Errorf("%s %s: x-amz-bucket-region is %q", method, target, region)
				}
				if method != "HEAD" && !strings.Contains(got.body, "<Region>eu-central-1</Region>") {
					t.Errorf("%s %s: no region in %s", method, target, got.body)
				}
			}
		}
	}
}

// HEAD responses have no body, so the status and headers must carry everything that SDKs need.
func TestHeadErrorHeaders(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	busy := func() reply {
		b.engine.fail["Head"] = kind.New(kind.Unavailable, "no leader")
		defer delete(b.engine.fail, "Head")
		return b.do("HEAD", "/docs/k", "")
	}
	etag := b.engine.objects["docs/k"].ETag
	for name, c := range map[string]struct {
		got    reply
		status int
		header string // "name: value"
	}{
		"wrong region, bucket":  {b.headWithRegion("eu-west-1", "/docs"), 400, "x-amz-bucket-region: us-east-1"},
		"wrong region, object":  {b.headWithRegion("eu-west-1", "/docs/k"), 400, "x-amz-bucket-region: us-east-1"},
		"closed bucket":         {b.send(b.request("HEAD", "/docs", "")), 403, "x-amz-bucket-region: us-east-1"},
		"closed object":         {b.send(b.request("HEAD", "/docs/k", "")), 403, "x-amz-bucket-region: "},
		"no such bucket":        {b.do("HEAD", "/none", ""), 404, "x-amz-bucket-region: "},
		"no such key":           {b.do("HEAD", "/docs/none", ""), 404, "x-amz-delete-marker: false"},
		"range out of reach":    {b.do("HEAD", "/docs/k", "", "Range", "bytes=9-"), 416, "Content-Range: bytes */1"},
		"not modified":          {b.do("HEAD", "/docs/k", "", "If-None-Match", `"`+etag+`"`), 304, `ETag: "` + etag + `"`},
		"failed condition":      {b.do("HEAD", "/docs/k", "", "If-Match", `"0"`), 412, "ETag: "},
		"no operation":          {b.do("HEAD", "/docs/k?acl", ""), 405, "Allow: GET, PUT"},
		"temporary unavailable": {busy(), 503, "Retry-After: 1"},
	} {
		header, value, _ := strings.Cut(c.header, ": ")
		if c.got.StatusCode != c.status || c.got.Header.Get(header) != value {
			t.Errorf("%s: %d with %s %q, want %d with %q", name, c.got.StatusCode, header, c.got.Header.Get(header), c.status, value)
		}
		if c.got.body != "" || c.got.Header.Get("x-amz-request-id") == "" || c.got.Header.Get("x-amz-id-2") == "" {
			t.Errorf("%s: body %q, headers %v", name, c.got.body, c.got.Header)
		}
	}
}

// headWithRegion sends a HEAD request signed for the given region.
func (ts *testServer) headWithRegion(region, target string) reply {
	r := ts.request("HEAD", target, "")
	sigv4.Sign(r, testCredentials, region, "s3", testTime, sigv4.UnsignedPayload)
	return ts.send(r)
}

func TestResponsesIncludeBucketARNAndRegion(t *testing.T) {
	b := newTestServer(t)
	made := b.wantStatus(200, b.do("PUT", "/docs", ""))
	seen := b.wantStatus(200, b.do("HEAD", "/docs", ""))
	for name, got := range map[string]reply{"CreateBucket": made, "HeadBucket": seen} {
		if arn := got.Header.Get("x-amz-bucket-arn"); arn != "arn:aws:s3:::docs" {
			t.Errorf("%s: ARN %q", name, arn)
		}
	}
	for _, query := range []string{"", "?list-type=2"} {
		if region := b.wantStatus(200, b.do("GET", "/docs"+query, "")).Header.Get("x-amz-bucket-region"); region != "us-east-1" {
			t.Errorf("list %s: region %q", query, region)
		}
	}
	if list := b.wantStatus(200, b.do("GET", "/", "")).body; !strings.Contains(list, "<BucketRegion>us-east-1</BucketRegion><BucketArn>arn:aws:s3:::docs</BucketArn>") {
		t.Errorf("no ARN in %s", list)
	}
}

func TestAnyRegionKeepsBucketsAndConditionsInServerRegion(t *testing.T) {
	user := userWithPolicy(t, `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"s3:*","Resource":"*","Condition":{"StringEquals":{"aws:RequestedRegion":"auto"}}},
		{"Effect":"Allow","Action":"s3:*","Resource":"*","Condition":{"StringEquals":{"s3:LocationConstraint":"auto"}}}]}`)
	b := newTestServer(t, withOtherIdentity(user), func(c *Config) { c.AnyRegion = true })
	create := func(c sigv4.Credentials) reply {
		r := b.request("PUT", "/docs", "<CreateBucketConfiguration><LocationConstraint>auto</LocationConstraint></CreateBucketConfiguration>")
		sigv4.Sign(r, c, "auto", "s3", testTime, sigv4.UnsignedPayload)
		return b.send(r)
	}
	b.wantError(403, "AccessDenied", create(otherCredentials))
	b.wantStatus(200, create(testCredentials))
	if region := b.wantStatus(200, b.headWithRegion("eu-west-1", "/docs")).Header.Get(headerBucketRegion); region != "us-east-1" {
		t.Errorf("the bucket is in %q", region)
	}
}

// An empty region does not identify a request for MinIO's admin API if S3 clients may use it too.
func TestAnyRegionServesBucketNamedMinIO(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.AnyRegion = true })
	b.wantStatus(200, b.do("PUT", "/minio", ""))
	for key, want := range map[string]string{"a.txt": "SignatureDoesNotMatch", "admin/videos/a": "SignatureDoesNotMatch", "admin/v3/info": "NotImplemented"} {
		r := b.request("GET", "/minio/"+key, "")
		sigv4.Sign(r, testCredentials, "us-east-1", "s3", testTime, sigv4.UnsignedPayload)
		r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), "us-east-1", "", 1))
		if got := b.send(r).code(); got != want { // only the S3 API verifies the signature here
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
}
