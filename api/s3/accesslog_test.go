package s3

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"holdfast/api/accesslog"
	"holdfast/api/s3/params"
	"holdfast/bucket/logging"
	"holdfast/internal/kind"
	"holdfast/object"
)

const logDeliveryPolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"logging.s3.amazonaws.com"},"Action":"s3:PutObject","Resource":"arn:aws:s3:::logs/p/*",` +
	`"Condition":{"ArnLike":{"aws:SourceArn":"arn:aws:s3:::docs"},"StringEquals":{"aws:SourceAccount":"111122223333"}}}]}`

func loggingConfig(bucket, prefix, more string) string {
	return "<BucketLoggingStatus><LoggingEnabled><TargetBucket>" + bucket + "</TargetBucket><TargetPrefix>" + prefix + "</TargetPrefix>" + more + "</LoggingEnabled></BucketLoggingStatus>"
}

func TestAccessLogTargetValidation(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	const refused = "InvalidTargetBucketForLogging"
	grant := func(id string) string {
		return `<TargetGrants><Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"><ID>` + id + `</ID></Grantee><Permission>READ</Permission></Grant></TargetGrants>`
	}
	try := func(status int, code, document string) reply {
		t.Helper()
		return b.wantError(status, code, b.do("PUT", "/docs?logging", document))
	}
	try(400, refused, loggingConfig("none", "p/", ""))
	try(400, refused, loggingConfig("N", "p/", ""))
	b.wantStatus(200, b.do("PUT", "/logs", ""))
	deliver := func(allowed bool, source, target, prefix string) {
		t.Helper()
		err := b.server.StoreLog(t.Context(), &accesslog.Batch{Bucket: source, Owner: rootAccount.Canonical, Config: &logging.Config{Bucket: target, Prefix: prefix}})
		if allowed && err != nil || !allowed && !kind.Is(err, kind.InvalidLogTarget) {
			t.Errorf("delivery from %s to %s/%s: %v", source, target, prefix, err)
		}
	}
	try(200, "", loggingConfig("logs", "p/", ""))
	deliver(false, "docs", "logs", "p/")
	b.wantStatus(204, b.do("PUT", "/logs?policy", logDeliveryPolicy))
	deliver(true, "docs", "logs", "p/")
	deliver(false, "docs", "logs", "q/")
	deliver(false, "logs", "logs", "p/") // the policy does not allow this source bucket
	try(400, "AccessControlListNotSupported", loggingConfig("logs", "p/", grant(otherAccount.Canonical)))

	b.wantStatus(200, b.do("PUT", "/lists", "", "X-Amz-Object-Ownership", "ObjectWriter"))
	deliver(false, "docs", "lists", "")
	b.wantStatus(200, b.do("PUT", "/lists?acl", "", "X-Amz-Acl", "log-delivery-write"))
	try(400, "InvalidArgument", loggingConfig("lists", "", grant("0a")))
	try(200, "", loggingConfig("lists", "", grant(otherAccount.Canonical)))
	if got := b.wantStatus(200, b.do("GET", "/docs?logging", "")).body; !strings.Contains(got, "<TargetBucket>lists</TargetBucket>") || !strings.Contains(got, "<DisplayName>other</DisplayName>") {
		t.Error(got)
	}

	info := b.engine.buckets["logs"]
	info.Owner = otherAccount.Canonical
	b.engine.buckets["logs"] = info
	if got := try(400, refused, loggingConfig("logs", "p/", "")); !strings.Contains(got.message(), "must be the same") {
		t.Error(got.message())
	}
	try(200, "", "<BucketLoggingStatus/>")
	if docs := b.engine.buckets["docs"].Documents; len(docs) > 0 {
		t.Errorf("left behind: %q", docs)
	}
}

// The target bucket's upload settings also apply to log objects.
func TestLogObjectsUseTargetBucketSettings(t *testing.T) {
	b := newTestServer(t, func(c *Config) { c.AccessLogs = accesslog.New(slog.New(slog.DiscardHandler)) }).createDocsBucket("k")
	b.wantStatus(200, b.do("PUT", "/logs", "", "X-Amz-Object-Ownership", "ObjectWriter", "X-Amz-Acl", "log-delivery-write"))
	b.wantStatus(200, b.do("PUT", "/logs?encryption", "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"))
	grant := `<TargetGrants><Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group"><URI>http://acs.amazonaws.com/groups/global/AuthenticatedUsers</URI></Grantee><Permission>READ</Permission></Grant></TargetGrants>`
	b.wantStatus(200, b.do("PUT", "/docs?logging", loggingConfig("logs", "p/", grant+"<TargetObjectKeyFormat><PartitionedPrefix/></TargetObjectKeyFormat>")))
	b.wantStatus(200, b.do("PUT", "/logs?logging", loggingConfig("logs", "own/", "")))
	b.wantStatus(206, b.do("GET", "/docs/k", "", "Range", "bytes=0-0"))
	b.wantStatus(404, b.do("GET", "/docs/none", ""))
	ctx, stop := context.WithCancel(t.Context())
	stop()
	b.http.Close() // wait for the handlers, which add the log records
	b.server.cfg.AccessLogs.Run(ctx, b.server.StoreLog)

	// Writes of log objects are not logged, or a bucket that logs to itself would do so forever.
	if delivered, lost := b.server.cfg.AccessLogs.Counts(); delivered != 2 || lost != 0 {
		t.Errorf("delivered %d records and lost %d, want 2 and 0", delivered, lost)
	}
	put := b.engine.lastPut
	if !strings.HasPrefix(put.Key, "p/111122223333/us-east-1/docs/20") || put.SSE.Method.Header() != "AES256" || put.Condition.IfNoneMatch != "*" || put.Attributes.Owner != "" ||
		!strings.Contains(string(put.Attributes.ACL), "AuthenticatedUsers") || put.Attributes.Headers["Content-Type"] != "text/plain" {
		t.Errorf("%+v", put)
	}
	text := string(b.engine.objects["logs/"+put.Key].data)
	for _, want := range []string{` REST.GET.OBJECT k "GET /docs/k HTTP/1.1" 206 - 1 1 `, ` REST.GET.OBJECT none "GET /docs/none HTTP/1.1" 404 NoSuchKey `, " SigV4 ", " AuthHeader ", " TLSv1.3 "} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}

	b.engine.fail = map[string]error{"Put": kind.New(kind.PreconditionFailed, "it is there")}
	batch := &accesslog.Batch{Bucket: "docs", Owner: rootAccount.Canonical, Config: &logging.Config{Bucket: "logs"}}
	if err := b.server.StoreLog(t.Context(), batch); err != nil {
		t.Errorf("StoreLog of an already stored batch: %v", err)
	}
	b.engine.fail = nil
	b.engine.buckets["logs"] = object.BucketInfo{Name: "logs", Owner: rootAccount.Canonical}
	if err := b.server.StoreLog(t.Context(), batch); !kind.Is(err, kind.InvalidLogTarget) {
		t.Errorf("StoreLog without write permission: %v", err)
	}
}

func TestLogOperationNamesMatchAWS(t *testing.T) {
	b := newTestServer(t)
	for request, want := range map[string]string{
		"GET /docs": "REST.GET.BUCKET", "GET /docs?list-type=2": "REST.GET.BUCKET", "HEAD /docs": "REST.HEAD.BUCKET", "GET /docs?versions": "REST.GET.BUCKETVERSIONS", "GET /docs?policy": "REST.GET.BUCKETPOLICY",
		"PUT /docs?logging": "REST.PUT.LOGGING_STATUS", "GET /docs?tagging": "REST.GET.TAGGING", "GET /docs/k?tagging": "REST.GET.OBJECT_TAGGING", "GET /docs?uploads": "REST.GET.UPLOADS", "GET /docs/k?acl": "REST.GET.ACL",
		"POST /docs/k?uploads": "REST.POST.UPLOADS", "POST /docs/k?uploadId=1": "REST.POST.UPLOAD", "PUT /docs/k?partNumber=1&uploadId=1": "REST.PUT.PART", "DELETE /docs/k?uploadId=1": "REST.DELETE.UPLOAD",
		"GET /docs/k?uploadId=1": "REST.GET.UPLOAD", "POST /docs?delete": "REST.POST.MULTI_OBJECT_DELETE", "DELETE /docs/k": "REST.DELETE.OBJECT", "PUT /docs/k?legal-hold": "REST.PUT.LEGAL_HOLD", "OPTIONS /docs/k": "REST.OPTIONS.PREFLIGHT",
		"PATCH /docs/k": "REST.PATCH.OBJECT",
	} {
		method, target, _ := strings.Cut(request, " ")
		r, err := http.NewRequest(method, "http://host"+target, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		c := &call{r: r}
		if c.target, err = parseTarget(r, nil); err != nil {
			t.Fatal(err)
		}
		if c.query, err = params.ParseQuery(nil, r.URL.RawQuery); err != nil {
			t.Fatal(err)
		}
		c.route = b.server.router.find(c)
		if got := logOperationName(c); got != want {
			t.Errorf("%s is %s, want %s", request, got, want)
		}
	}
}
