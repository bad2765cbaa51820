package s3

import (
	"crypto/md5" //nolint:gosec // what S3 asks for
	"encoding/base64"
	"go/ast"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// ignoredMembers maps the request members that the server deliberately ignores to the reason.
func ignoredMembers() map[string]string {
	const (
		noArchives = "asks for RestoreStatus, and there are no archives"
		noToken    = "AWS asks for a token after a support request; here none is needed"
	)
	return map[string]string{
		"ListObjects header x-amz-optional-object-attributes":                                          noArchives,
		"ListObjectsV2 header x-amz-optional-object-attributes":                                        noArchives,
		"ListObjectVersions header x-amz-optional-object-attributes":                                   noArchives,
		"PutBucketReplication header x-amz-bucket-object-lock-token":                                   noToken,
		"PutObjectLockConfiguration header x-amz-bucket-object-lock-token":                             noToken,
		"CopyObject header x-amz-object-annotation-directive":                                          "there are no annotations to copy",
		"PutBucketAcl body AccessControlPolicy/AccessControlList/Grant/Grantee/xsi:type":               "follows from the elements of the grantee",
		"PutObjectAcl body AccessControlPolicy/AccessControlList/Grant/Grantee/xsi:type":               "follows from the elements of the grantee",
		"PutBucketLogging body BucketLoggingStatus/LoggingEnabled/TargetGrants/Grant/Grantee/xsi:type": "follows from the elements of the grantee",
	}
}

// rejectedMembers lists body elements that handlers reject as unknown without mentioning them. Each
// key is a member prefix, and its value is a sample body that contains such a member.
func rejectedMembers() map[string]string {
	const (
		rule        = "<ReplicationConfiguration><Role>arn:aws:iam::111122223333:role/r</Role><Rule><Status>Enabled</Status><Priority>1</Priority><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>"
		end         = "</Rule></ReplicationConfiguration>"
		destination = "<Destination><Bucket>arn:aws:s3:::target</Bucket></Destination>"
	)
	return map[string]string{
		"PutBucketReplication body ReplicationConfiguration/Rule/Filter/Not/":     rule + "<Filter><Not><Prefix>a</Prefix></Not></Filter>" + destination + end,
		"PutBucketReplication body ReplicationConfiguration/Rule/Filter/And/Not/": rule + "<Filter><And><Prefix>a</Prefix><Not><Prefix>ab</Prefix></Not></And></Filter>" + destination + end,
		"PutBucketReplication body ReplicationConfiguration/Rule/Destination/EncryptionConfiguration/UseSourceMultiRegionKey/": rule + "<Filter/><Destination><Bucket>arn:aws:s3:::target</Bucket>" +
			"<EncryptionConfiguration><ReplicaKmsKeyID>k</ReplicaKmsKeyID><UseSourceMultiRegionKey><Status>Enabled</Status></UseSourceMultiRegionKey></EncryptionConfiguration></Destination>" + end,
		"PutObjectLockConfiguration body ObjectLockConfiguration/Rule/DefaultRetention/DefaultEventHold/": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>" +
			"<Mode>GOVERNANCE</Mode><Days>1</Days><DefaultEventHold><Days>1</Days></DefaultEventHold></DefaultRetention></Rule></ObjectLockConfiguration>",
		"PutObjectRetention body Retention/EventHold":                                                   "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate><EventHold>ON</EventHold></Retention>",
		"CreateBucket body CreateBucketConfiguration/Location/":                                         "<CreateBucketConfiguration><Location><Name>a</Name></Location></CreateBucketConfiguration>",
		"PutBucketNotificationConfiguration body NotificationConfiguration/CloudFunctionConfiguration/": "<NotificationConfiguration><CloudFunctionConfiguration><CloudFunction>a</CloudFunction></CloudFunctionConfiguration></NotificationConfiguration>",
		"PutBucketNotificationConfiguration body NotificationConfiguration/QueueConfiguration/":         "<NotificationConfiguration><QueueConfiguration><Queue>a</Queue></QueueConfiguration></NotificationConfiguration>",
		"PutBucketNotificationConfiguration body NotificationConfiguration/TopicConfiguration/":         "<NotificationConfiguration><TopicConfiguration><Topic>a</Topic></TopicConfiguration></NotificationConfiguration>",
		"CreateBucket body CreateBucketConfiguration/Bucket/":                                           "<CreateBucketConfiguration><Bucket><DataRedundancy>SingleAvailabilityZone</DataRedundancy></Bucket></CreateBucketConfiguration>",
	}
}

// operationRequests returns the method and target for each operation in rejectedMembers.
func operationRequests() map[string][2]string {
	return map[string][2]string{
		"PutBucketReplication": {put, "/docs?replication"}, "PutObjectLockConfiguration": {put, "/docs?object-lock"}, "PutObjectRetention": {put, "/docs/key?retention"},
		"PutBucketNotificationConfiguration": {put, "/docs?notification"}, "CreateBucket": {put, "/new-bucket"},
	}
}

func TestUnknownElementsAreRejected(t *testing.T) {
	b := newTestServer(t).createDocsBucket("key")
	for member, body := range rejectedMembers() {
		op, _, _ := strings.Cut(member, " ")
		at := operationRequests()[op]
		sum := md5.Sum([]byte(body)) //nolint:gosec // what S3 asks for
		r := b.do(at[0], at[1], body, "Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
		if code := r.code(); code != "MalformedXML" && code != "InvalidRequest" && code != "NotImplemented" {
			t.Errorf("%s: %d %s", member, r.StatusCode, r.body)
		}
	}
}

// TestAllRequestMembersAreHandled compares the handlers with the S3 API model. Every member that a
// client can send must be read, rejected, or listed in ignoredMembers. Silently dropping a member
// would mislead the client.
func TestAllRequestMembersAreHandled(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/members.txt")
	if err != nil {
		t.Fatal(err)
	}
	members := map[string][]string{} // location and name of each member, by operation
	for line := range strings.Lines(string(text)) {
		if op, member, ok := strings.Cut(strings.TrimSpace(line), " "); ok && op != "#" {
			members[op] = append(members[op], member)
		}
	}
	x, listed, used := indexSources(t), ignoredMembers(), map[string]bool{}
	maps.Copy(listed, rejectedMembers())
	checked := 0
	for _, r := range routeExpressions(t, x) {
		read := x.reachableStrings("s3", strings.TrimSpace(r.query), x.imports[r.decl], r.run, &ast.Ident{Name: "checkHeaders"})
		for _, m := range members[r.op] {
			checked++
			if isMemberRead(read, r.query, m) {
				continue
			}
			covered := false
			for key := range listed {
				if strings.HasPrefix(r.op+" "+m, key) {
					used[key], covered = true, true
				}
			}
			if !covered {
				t.Errorf("%s %s is neither read nor listed", r.op, m)
			}
		}
	}
	if checked < 500 {
		t.Errorf("only %d members were checked", checked)
	}
	for key := range ignoredMembers() {
		if !used[key] {
			t.Errorf("%s is listed as ignored, but is read or does not exist", key)
		}
	}
}

// isMemberRead reports whether a member's name is among the strings that a handler uses, either
// whole or in two pieces.
func isMemberRead(read map[string]bool, query, member string) bool {
	place, name, _ := strings.Cut(strings.ToLower(member), " ")
	switch place {
	case "uri":
		return true
	case "querystring":
		return read[name] || strings.Contains(strings.ToLower(query), name)
	case "body":
		parts := strings.Split(name, "/")
		return name == "*" || !slices.ContainsFunc(parts[1:], func(p string) bool { return !read[p] })
	}
	if read[name] {
		return true
	}
	for i := range name {
		if name[i] == '-' && (read[name[:i]] && read[name[i:]] || read[name[:i+1]] && read[name[i+1:]]) {
			return true
		}
	}
	return false
}

type routeExpression struct {
	op, query string
	run       ast.Node
	decl      ast.Node
}

// routeExpressions parses the route tables in routes.go. It uses the source because some handlers
// are closures, which cannot be identified at run time.
func routeExpressions(t *testing.T, x *sourceIndex) []routeExpression {
	t.Helper()
	var all []routeExpression
	for _, table := range []string{"serviceRoutes", "bucketRoutes", "objectRoutes"} {
		for _, decl := range x.decls["s3."+table] {
			ast.Inspect(decl, func(n ast.Node) bool {
				lit, ok := n.(*ast.CompositeLit)
				if !ok || lit.Type != nil {
					return true
				}
				r := routeExpression{decl: decl}
				for _, e := range lit.Elts {
					kv, _ := e.(*ast.KeyValueExpr)
					if kv == nil {
						continue
					}
					switch name := kv.Key.(*ast.Ident).Name; name {
					case "op":
						r.op = exprString(kv.Value)
					case "query", "extraQuery":
						r.query += " " + exprString(kv.Value)
					case "run":
						r.run = kv.Value
					}
				}
				if r.run != nil {
					all = append(all, r)
				}
				return false
			})
		}
	}
	if len(all) < 60 {
		t.Fatalf("only %d implemented operations were found", len(all))
	}
	return all
}

func exprString(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		return strings.Trim(e.Value, `"`)
	case *ast.Ident:
		if e.Name == "opCreateBucket" {
			return opCreateBucket
		}
	}
	return ""
}
