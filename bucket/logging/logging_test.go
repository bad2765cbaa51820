package logging

import (
	"crypto/tls"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/bucket/acl"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

func document(inside string) string {
	return "<BucketLoggingStatus>" + inside + "</BucketLoggingStatus>"
}

func enabledDocument(more string) string {
	return document("<LoggingEnabled><TargetBucket>logs</TargetBucket><TargetPrefix>p/</TargetPrefix>" + more + "</LoggingEnabled>")
}

const grant = `<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser"><ID>me</ID></Grantee><Permission>READ</Permission></Grant>`

func TestParse(t *testing.T) {
	for in, want := range map[string]string{
		document(""): "", enabledDocument(""): "logs p/ ", enabledDocument("<TargetObjectKeyFormat><SimplePrefix/></TargetObjectKeyFormat>"): "logs p/ Simple",
		enabledDocument("<TargetObjectKeyFormat><PartitionedPrefix/></TargetObjectKeyFormat>"):                                                                           "logs p/ EventTime",
		enabledDocument("<TargetObjectKeyFormat><PartitionedPrefix><PartitionDateSource>DeliveryTime</PartitionDateSource></PartitionedPrefix></TargetObjectKeyFormat>"): "logs p/ DeliveryTime",
		enabledDocument("<TargetGrants>" + grant + "</TargetGrants>"):                                                                                                    "logs p/  me=READ",
		enabledDocument("<TargetGrants/>"): "logs p/ ",

		"": "!", "<LoggingEnabled/>": "!", document("<LoggingEnabled/>"): "!", document("<LoggingEnabled><TargetBucket>logs</TargetBucket></LoggingEnabled>"): "!",
		document("<LoggingEnabled><TargetBucket/><TargetPrefix/></LoggingEnabled>"):                                                                             "!",
		enabledDocument("<TargetObjectKeyFormat/>"):                                                                                                             "!",
		enabledDocument("<TargetObjectKeyFormat><SimplePrefix/><PartitionedPrefix/></TargetObjectKeyFormat>"):                                                   "!",
		enabledDocument("<TargetObjectKeyFormat><PartitionedPrefix><PartitionDateSource>Now</PartitionDateSource></PartitionedPrefix></TargetObjectKeyFormat>"): "!",
		enabledDocument("<TargetGrants>" + strings.Replace(grant, "READ", "READ_ACP", 1) + "</TargetGrants>"):                                                   "!",
		enabledDocument("<TargetGrants>" + strings.Repeat(grant, acl.MaxGrants) + "</TargetGrants>"):                                                            "!",
		strings.Replace(enabledDocument(""), "p/", strings.Repeat("p", MaxPrefix+1), 1):                                                                         "!",
	} {
		c, err := Parse(in)
		got := "!"
		if err == nil {
			if got = ""; c.Bucket != "" {
				got = c.Bucket + " " + c.Prefix + " " + string(c.Names)
			}
			for _, g := range c.Grants {
				got += " " + g.User.ID + "=" + string(g.Permission)
			}
		} else if kind.Of(err) == kind.Unknown {
			t.Errorf("%s: %v", in, err)
		}
		if got != want {
			t.Errorf("%s: %q, %v", in, got, err)
		}
	}
}

func FuzzLogging(f *testing.F) {
	f.Add(enabledDocument("<TargetGrants>" + grant + "</TargetGrants><TargetObjectKeyFormat><SimplePrefix/></TargetObjectKeyFormat>"))
	f.Add(enabledDocument("<TargetObjectKeyFormat><PartitionedPrefix><PartitionDateSource>EventTime</PartitionDateSource></PartitionedPrefix></TargetObjectKeyFormat>"))
	f.Add(document(""))
	f.Fuzz(func(t *testing.T, in string) {
		c, err := Parse(in)
		if err != nil {
			return
		}
		printed := xmlio.Marshal(c)
		if again, err := Parse(printed); err != nil || xmlio.Marshal(again) != printed {
			t.Fatalf("%q became %q, %v", in, printed, err)
		}
	})
}

func TestLogObjectKeys(t *testing.T) {
	of := Source{"111122223333", "eu-west-1", "photos"}
	day, delivered := time.Date(2026, 2, 28, 0, 0, 0, 0, time.UTC), time.Date(2026, 3, 1, 0, 1, 2, 0, time.UTC)
	for names, want := range map[KeyFormat]string{
		KeyFormatUnset: "p/2026-03-01-00-01-02-0123456789ABCDEF",
		SimplePrefix:   "p/2026-03-01-00-01-02-0123456789ABCDEF",
		DeliveryTime:   "p/111122223333/eu-west-1/photos/2026/03/01/2026-03-01-00-01-02-0123456789ABCDEF",
		EventTime:      "p/111122223333/eu-west-1/photos/2026/02/28/2026-02-28-00-00-00-0123456789ABCDEF",
	} {
		if got := (&Config{Prefix: "p/", Names: names}).Key(of, day, delivered, "0123456789ABCDEF"); got != want {
			t.Errorf("%q: %s", names, got)
		}
	}
}

const owner = "79a59df900b949e55d96a1e698fbacedfd6e09d98eacf8f8d5218e7cd47ef2be"

// The expected lines come from the AWS documentation, extended by the trailing fields that AWS
// added later.
func TestLinesMatchAWSFormat(t *testing.T) {
	policy := Record{
		Owner: owner, Bucket: "amzn-s3-demo-bucket1", Time: time.Date(2019, 2, 6, 0, 0, 38, 0, time.UTC), RemoteIP: "192.0.2.3", Requester: owner, RequestID: "A1206F460EXAMPLE",
		Operation: "REST.GET.BUCKETPOLICY", Method: "GET", URI: "/amzn-s3-demo-bucket1?policy", Protocol: "HTTP/1.1", Status: 404, Error: "NoSuchBucketPolicy", Sent: 297, Size: Unknown, Total: 38, TurnAround: Unknown,
		UserAgent: "S3Console/0.4", HostID: "BNaBsXZQQDbssi6xMBdBU2sLt+Yf5kZDmeBUP35sFoKa3sLLeMC78iwEIWxs99CRUrbS4n11234=", Signature: "SigV4", AuthType: "AuthHeader",
		Host: "amzn-s3-demo-bucket1.s3.us-west-1.amazonaws.com", TLS: &tls.ConnectionState{Version: tls.VersionTLS12, CipherSuite: tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}, ByACL: true,
	}
	put := policy
	put.Time, put.RequestID, put.Operation, put.Key, put.Method, put.URI = put.Time.Add(79*time.Second), "DD6CC733AEXAMPLE", "REST.PUT.OBJECT", "s3-dg.pdf", "PUT", "/amzn-s3-demo-bucket1/s3-dg.pdf"
	put.Status, put.Error, put.Sent, put.Size, put.Total, put.TurnAround, put.HostID, put.ByACL = 200, "", 0, 4406583, 41754, 28, "10S62Zv81kBW7BB6SX4XJ48o6kpcl6LPwEoizZQQxJd5qDSCTLX0TgS37kYUBKQW3+bPdrg1234=", false
	put.TLS = &tls.ConnectionState{Version: tls.VersionTLS12, CipherSuite: tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA}
	for _, row := range []struct {
		r    Record
		want string
	}{
		{policy, owner + ` amzn-s3-demo-bucket1 [06/Feb/2019:00:00:38 +0000] 192.0.2.3 ` + owner +
			` A1206F460EXAMPLE REST.GET.BUCKETPOLICY - "GET /amzn-s3-demo-bucket1?policy HTTP/1.1" 404 NoSuchBucketPolicy 297 - 38 - "-" "S3Console/0.4" - ` +
			`BNaBsXZQQDbssi6xMBdBU2sLt+Yf5kZDmeBUP35sFoKa3sLLeMC78iwEIWxs99CRUrbS4n11234= SigV4 ECDHE-RSA-AES128-GCM-SHA256 AuthHeader amzn-s3-demo-bucket1.s3.us-west-1.amazonaws.com TLSv1.2 - Yes -` + "\n"},
		{put, owner + ` amzn-s3-demo-bucket1 [06/Feb/2019:00:01:57 +0000] 192.0.2.3 ` + owner +
			` DD6CC733AEXAMPLE REST.PUT.OBJECT s3-dg.pdf "PUT /amzn-s3-demo-bucket1/s3-dg.pdf HTTP/1.1" 200 - - 4406583 41754 28 "-" "S3Console/0.4" - ` +
			`10S62Zv81kBW7BB6SX4XJ48o6kpcl6LPwEoizZQQxJd5qDSCTLX0TgS37kYUBKQW3+bPdrg1234= SigV4 ECDHE-RSA-AES128-SHA AuthHeader amzn-s3-demo-bucket1.s3.us-west-1.amazonaws.com TLSv1.2 - - -` + "\n"},
	} {
		if got := string(row.r.Append(nil)); got != row.want {
			t.Errorf("got  %swant %s", got, row.want)
		}
	}
}

// linePattern is the regular expression that Athena and similar tools use to parse a log line.
var linePattern = regexp.MustCompile(`^([^ ]+) ([^ ]+) \[(.*?)\] ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ("[^"]*"|-) (-|[0-9]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ("[^"]*"|-) ("[^"]*"|-) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+) ([^ ]+)\n$`)

func FuzzLinesStayWhole(f *testing.F) {
	f.Add("a b", "/b/a%20b?x=\"1 2\"", "agent \" \\\n 200", "http://\"/ ?", "v 1")
	f.Add("-", "/", "", "", "")
	f.Fuzz(func(t *testing.T, key, uri, agent, referer, word string) {
		r := Record{Owner: word, Bucket: "b", RemoteIP: word, Requester: word, Operation: "REST.GET.OBJECT", Key: key, Method: "GET", URI: uri, Protocol: "HTTP/1.1", Referer: referer, UserAgent: agent, VersionID: word, Host: word}
		line := string(r.Append(nil))
		m := linePattern.FindStringSubmatch(line)
		if m == nil || strings.ContainsAny(strings.TrimSuffix(line, "\n"), "\n\r\\\x00") {
			t.Fatalf("%q", line)
		}
		if (key == "") != (m[8] == "-") {
			t.Fatalf("key %q is %q", key, m[8])
		}
	})
}

func TestLinesRedactSecrets(t *testing.T) {
	for in, want := range map[string]string{
		"/b/k?x-user=me&versionId=1": "/b/k?x-user=me&versionId=1",
		"/b/k?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIA%2F1&X-Amz-Expires=60&X-Amz-Security-Token=secret&X-Amz-Signature=secret": "/b/k?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=REDACTED&X-Amz-Expires=60&X-Amz-Security-Token=REDACTED&X-Amz-Signature=REDACTED",
		"/b/k?AWSAccessKeyId=AKIA&Signature=secret&Expires=1":                             "/b/k?AWSAccessKeyId=REDACTED&Signature=REDACTED&Expires=1",
		"/b/k?a=1;x%2Damz-signature=secret":                                               "/b/k?a=1;x%2Damz-signature=REDACTED",
		"/b/k?x-amz-server-side-encryption-customer-key=secret&%zz=secret&max-keys=1&acl": "/b/k?x-amz-server-side-encryption-customer-key=REDACTED&%zz=REDACTED&max-keys=1&acl",
		"/b/k?": "/b/k?", "/b/k": "/b/k",
	} {
		if got := string((&Record{URI: in}).Append(nil)); !strings.Contains(got, " "+want+" ") {
			t.Errorf("%s: %s", in, got)
		}
	}
	r := Record{Method: "GET", URI: "/", Referer: "https://example.org/b/k?X-Amz-Signature=secret"}
	if line := string(r.Append(nil)); strings.Contains(line, "secret") || !strings.Contains(line, `"https://example.org/b/k"`) {
		t.Error(line)
	}
}
