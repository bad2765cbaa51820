package s3

import (
	"strings"
	"testing"
)

// An ignored extension turns a request into a different operation, such as DeleteBucket.
func TestMinIOExtensionsAreRejected(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	const events = "?events=s3%3AObjectRemoved%3A%2A&events=s3%3AObjectCreated%3A%2A&ping=10"
	for _, row := range []struct {
		method, target, want string
		headers              []string
	}{
		{"GET", "/docs" + events, "mc watch", nil},
		{"GET", "/docs?events=s3%3AObjectCreated%3A%2A", "mc watch", nil},
		{"GET", "/" + events, "mc watch", nil},
		{"DELETE", "/docs/k", "--purge", []string{"X-Minio-Force-Delete", "true"}},
		{"GET", "/docs?list-type=2&prefix=a.zip/", "--zip", []string{"X-Minio-Extract", "true"}},
		{"GET", "/docs/a.zip/k", "--zip", []string{"X-Minio-Extract", "true"}},
		{"PUT", "/docs/a.tar", "Snowball", []string{"X-Amz-Meta-Snowball-Auto-Extract", "true", "User-Agent", "MinIO (linux; amd64) minio-go/v7.4.1"}},
		{"GET", "/docs/k?lambdaArn=upper", "lambdaArn", nil},
		{"DELETE", "/docs?minio-inventory&id=daily", "minio-inventory", nil},
		{"PUT", "/other?qos", "qos", nil},
		{"GET", "/docs?qos-metrics", "qos-metrics", nil},
		{"GET", "/docs?replication-check", "replication-check", nil},
		{"PUT", "/docs?replication-reset-cancel", "replication-reset-cancel", nil},
	} {
		got := b.do(row.method, row.target, "", row.headers...)
		if got.code() != "NotImplemented" || !strings.Contains(got.message(), row.want) {
			t.Errorf("%s %s: got %d %s, want NotImplemented with %q", row.method, row.target, got.StatusCode, got.code(), row.want)
		}
	}
	b.wantStatus(200, b.do("GET", "/docs/k", "", "X-Minio-Extract", "false"))
}

func TestListingWithMetadataShowsOnlyReadableDetails(t *testing.T) {
	user := userWithPolicy(t, `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":["s3:ListBucket","s3:ListBucketVersions"],"Resource":"*"},
		{"Effect":"Allow","Action":"s3:GetObjectTagging","Resource":"arn:aws:s3:::docs/b"},
		{"Effect":"Allow","Action":"s3:GetObject","Resource":"*","Condition":{"StringEquals":{"s3:ExistingObjectTag/of":"a"}}}]}`)
	b := newTestServer(t, withOtherIdentity(user)).createDocsBucket()
	for _, key := range []string{"a", "b", "sealed"} {
		b.wantStatus(200, b.do("PUT", "/docs/"+key, "x", "X-Amz-Tagging", "of="+key, "X-Amz-Meta-Of", key+"&", "X-Amz-Meta-A*b", "not an XML name"))
	}
	b.engine.objects["docs/sealed"].Sealed = true
	details := func(r reply) (found string) {
		t.Helper()
		if b.wantStatus(200, r); strings.Contains(r.body, "not an XML name") {
			t.Errorf("invalid element name in %s", r.body)
		}
		for _, key := range []string{"a", "b", "sealed"} {
			if strings.Contains(r.body, "<X-Amz-Meta-Of>"+key+"&amp;</X-Amz-Meta-Of>") {
				found += " metadata:" + key
			}
			if strings.Contains(r.body, "<UserTags>of="+key+"</UserTags>") {
				found += " tags:" + key
			}
		}
		return found
	}
	for name, row := range map[string][2]string{
		"owner":             {details(b.do("GET", "/docs?list-type=2&metadata=true", "")), " metadata:a tags:a metadata:b tags:b tags:sealed"},
		"without parameter": {details(b.do("GET", "/docs?list-type=2", "")), ""},
		"user":              {details(b.doAs(&otherCredentials, "GET", "/docs?list-type=2&metadata=true", "")), " metadata:a tags:b"},
	} {
		if row[0] != row[1] {
			t.Errorf("%s: got %q, want %q", name, row[0], row[1])
		}
	}
}

func TestMinIORuleOptionsAreNamedInErrors(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	rule := func(inner string) string {
		return "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>" + inner + "</Rule></LifecycleConfiguration>"
	}
	versioning := func(inner string) string {
		return "<VersioningConfiguration><Status>Enabled</Status>" + inner + "</VersioningConfiguration>"
	}
	put := func(setting, body, agent string) reply {
		return b.do("PUT", "/docs?"+setting, body, "Content-Md5", md5Of(body), "User-Agent", agent)
	}
	const mc = "MinIO (linux; amd64) minio-go/v7.0.90 mc/RELEASE"
	for _, c := range []struct{ setting, body, want string }{
		{"lifecycle", rule("<NoncurrentVersionExpiration><NewerNoncurrentVersions>3</NewerNoncurrentVersions></NoncurrentVersionExpiration>"), "--noncurrent-expire-days 1"},
		{"lifecycle", rule("<Expiration><Days>3</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions></Expiration>"), "--expire-all-object-versions"},
		{"lifecycle", rule("<AllVersionsExpiration><Days>3</Days></AllVersionsExpiration>"), "MinIO's AllVersionsExpiration"},
		{"lifecycle", rule("<DelMarkerExpiration><Days>3</Days></DelMarkerExpiration>"), "--expire-delete-marker"},
		{"lifecycle", rule("<Transition><Days>3</Days><StorageClass>WARM</StorageClass></Transition>"), "--transition-tier"},
		{"lifecycle", rule("<Prefix>a</Prefix>"), "Invalid lifecycle configuration: Rule must have either"},
		{"versioning", versioning("<ExcludedPrefixes><Prefix>a</Prefix></ExcludedPrefixes><ExcludedPrefixes><Prefix>b</Prefix></ExcludedPrefixes>"), "--excluded-prefixes"},
		{"versioning", versioning("<ExcludeFolders>true</ExcludeFolders>"), "--exclude-folders"},
	} {
		if got := put(c.setting, c.body, mc).message(); !strings.Contains(got, c.want) || strings.Contains(got, "XML") {
			t.Errorf("%s: got %q, want %q", c.body, got, c.want)
		}
	}
	if got := put("lifecycle", rule("<Prefix>a</Prefix>"), "aws-cli/2").message(); !strings.HasPrefix(got, "The XML you provided") {
		t.Errorf("other clients get %q, want the message of AWS", got)
	}
	b.wantStatus(200, put("lifecycle", rule("<Expiration><Days>3</Days><ExpiredObjectAllVersions>false</ExpiredObjectAllVersions></Expiration>"), mc))
	b.wantStatus(200, put("versioning", versioning("<ExcludeFolders>false</ExcludeFolders>"), mc))
}
