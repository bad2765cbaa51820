package s3

import (
	"bytes"
	"encoding/hex"
	"mime/multipart"
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast/api/s3/params"
	"holdfast/identity/sigv4"
)

// A POST form has only the permissions of its signer.
func TestAttack_A7_FormRequiresSignerPermissions(t *testing.T) {
	for _, row := range []struct {
		document string
		status   int
	}{{"", 403}, {allowPolicy("Action", "GetObject", "ListBucket"), 403}, {allowPolicy("NotAction", "PutObject"), 403}, {allowPolicy("Action", "PutObject"), 204}} {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, row.document))).createDocsBucket()
		f := newBrowserForm()
		f.unsigned = true
		f.set("x-amz-credential", otherCredentials.AccessKey+"/"+testScope)
		f.set("policy", f.policy())
		k := []byte("AWS4" + otherCredentials.SecretKey)
		for _, s := range strings.Split(testScope, "/") {
			k = testMAC(k, s)
		}
		f.set("x-amz-signature", hex.EncodeToString(testMAC(k, f.policy())))
		if got := b.post(f); got.StatusCode != row.status || len(b.engine.objects) > 0 != (row.status == 204) {
			t.Errorf("%s: got %d %s", row.document, got.StatusCode, got.body)
		}
	}
}

// A form's file is stored only under the bucket and key that were checked against the policy.
func TestAttack_A7_FormCannotEscapePolicyKey(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	b.wantStatus(200, b.do("PUT", "/other", ""))
	for _, name := range []string{"../../other/x", `..\..\x`, "/etc/passwd", "x/../../y", "${filename}"} {
		f := newBrowserForm()
		f.filename = name
		b.wantStatus(204, b.post(f))
	}
	for id := range b.engine.objects {
		if rest, ok := strings.CutPrefix(id, "docs/up/"); !ok || strings.ContainsAny(rest, `/\`) {
			t.Errorf("a file's name led to %q", id)
		}
	}
	f := newBrowserForm()
	f.set("key", "up/../../other/k")
	b.wantStatus(204, b.post(f))
	if b.engine.objects["docs/up/../../other/k"] == nil {
		t.Error("key was cleaned like a path")
	}
	// Fields after the file are not checked against the policy, so they must be ignored.
	body, typ := newBrowserForm().body()
	late := &bytes.Buffer{}
	w := multipart.NewWriter(late)
	boundary := typ[strings.Index(typ, "boundary=")+len("boundary="):]
	if err := w.SetBoundary(boundary); err != nil {
		t.Fatal(err)
	}
	for _, p := range [][2]string{{"key", "late"}, {"acl", "public-read"}, {"x-amz-meta-late", "1"}} {
		_ = w.WriteField(p[0], p[1])
	}
	_ = w.Close()
	text := strings.TrimSuffix(body, "--"+boundary+"--\r\n") + late.String()
	b.wantStatus(204, b.send(b.request("POST", "/docs", text, "Content-Type", typ)))
	if o := b.engine.objects["docs/up/cat.jpg"]; o == nil || o.Metadata["late"] != "" || b.engine.objects["docs/late"] != nil {
		t.Error("a field after the file took effect")
	}
	for _, bucket := range []string{"/.minio.sys", "/-", "/.holdfast", "/..", "/docs%2f..%2fother", "/DOCS"} {
		body, typ := newBrowserForm().body()
		if got := b.send(b.request("POST", bucket, body, "Content-Type", typ)); got.StatusCode < 400 {
			t.Errorf("a form to %s: got %d", bucket, got.StatusCode)
		}
	}
}

// Headers that S3 servers use for internal requests have no effect on any write operation.
func TestAttack_A8_InternalHeadersHaveNoEffect(t *testing.T) {
	inner := []string{"X-Minio-Source-Replication-Request", "true", "X-Minio-Source-Etag", "5ea1ed", "X-Minio-Source-Mtime", "2001-01-01T00:00:00Z",
		"X-Minio-Replication-Server-Side-Encryption-Sealed-Key", "x", "X-Rustfs-Source-Versionid", "1", "X-Seaweedfs-Is-Directory-Key", "1",
		"X-Rgw-Object-Retention", "1", "X-Holdfast-Owner", otherAccount.Canonical, "x-holdfast-envelope", "1", "Holdfast-Internal", "1",
		"X-Amz-Replication-Status", "REPLICA", "X-Amz-Version-Id", "1", "X-Amz-Owner", otherAccount.Canonical, "X-Amz-Meta-Snowball-Auto-Extract", "true", "Etag", "5ea1ed",
		"Last-Modified", "Mon, 01 Jan 2001 00:00:00 GMT", "X-Amz-Delete-Marker", "true", "X-Amz-Expiration", "1"}
	made := map[bool][]any{}
	for _, marked := range []bool{false, true} {
		headers := []string{"X-Amz-Meta-Snowball-Auto-Extract", "true"}
		if marked {
			headers = inner
		}
		b := newTestServer(t).createDocsBucket("source")
		b.wantStatus(200, b.do("PUT", "/docs/put", "x", headers...))
		b.wantStatus(200, b.do("PUT", "/docs/copy", "", append([]string{"x-amz-copy-source", "docs/source", "x-amz-metadata-directive", "REPLACE"}, headers...)...))
		b.wantStatus(200, b.do("POST", "/docs/upload?uploads", "", headers...))
		b.wantStatus(204, b.post(newBrowserForm(), headers...))
		b.wantStatus(204, b.do("DELETE", "/docs/source", "", headers...))
		for _, id := range []string{"docs/put", "docs/copy", "docs/up/cat.jpg"} {
			made[marked] = append(made[marked], b.engine.objects[id].Info)
		}
		for _, u := range b.engine.uploads {
			made[marked] = append(made[marked], u.Attributes)
		}
		b.engine.lastDelete.Events = nil // functions are never deeply equal
		made[marked] = append(made[marked], b.engine.lastDelete, len(b.engine.objects))
	}
	for i := range made[true] {
		if !reflect.DeepEqual(made[false][i], made[true][i]) {
			t.Errorf("got %+v, without such headers %+v", made[true][i], made[false][i])
		}
	}
}

// No client-supplied value can inject a response header.
func TestAttack_A17_NoHeaderInjection(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	b.http.Client().CheckRedirect = noRedirect
	check := func(how string, got reply) {
		t.Helper()
		if got.Header.Get("Set-Cookie") != "" || strings.Contains(got.Header.Get("Location"), "\n") {
			t.Errorf("%s: a header was injected", how)
		}
	}
	for _, evil := range []string{"fine", "a\r\nSet-Cookie: x=1", "a\nSet-Cookie: x=1", "a\rSet-Cookie: x=1", "\x00"} {
		for _, field := range []string{"Content-Type", "x-amz-meta-color", "Content-Disposition", "success_action_redirect"} {
			f := newBrowserForm()
			f.set(field, evil)
			if field == "success_action_redirect" {
				f.set(field, "https://example.org/"+evil)
			}
			f.conditions = append(f.conditions[:3:3], append([]any{[]any{"starts-with", "$" + field, ""}, []any{"starts-with", "$Content-Type", ""},
				[]any{"starts-with", "$x-amz-meta-color", ""}}, f.conditions[5:]...)...)
			got := b.post(f)
			check("a form's "+field, got)
			if refused := got.StatusCode == 400; refused != (evil != "fine" && field != "success_action_redirect") {
				t.Errorf("%s is %q: got %d %s", field, evil, got.StatusCode, got.body)
			}
			check("what it stored", b.do("GET", "/docs/up/cat.jpg", ""))
			delete(b.engine.objects, "docs/up/cat.jpg")
		}
		doc := "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod><ExposeHeader>" +
			strings.NewReplacer("\r", "&#13;", "\n", "&#10;", "\x00", "&#0;").Replace(evil) + "</ExposeHeader></CORSRule></CORSConfiguration>"
		if got := b.do("PUT", "/docs?cors", doc, "Content-Md5", md5Of(doc)); (got.StatusCode != 400) != (evil == "fine") {
			t.Errorf("CORS rules with %q: got %d", evil, got.StatusCode)
		}
		check("an answer by those rules", b.do("GET", "/docs/k", "", "Origin", "https://example.org"))
	}
}

// CORS allows credentials only for origins that a rule lists explicitly.
func TestAttack_A17_CORSCredentialsRequireExplicitOrigin(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k")
	for allowed, credentials := range map[string]string{"*": "", "https://good.example": "true"} {
		doc := "<CORSConfiguration><CORSRule><AllowedOrigin>" + allowed + "</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>"
		b.wantStatus(200, b.do("PUT", "/docs?cors", doc, "Content-Md5", md5Of(doc)))
		for _, origin := range []string{"https://good.example", "https://evil.example", "null", "https://good.example.evil.example", "HTTPS://GOOD.EXAMPLE:444"} {
			got := b.do("GET", "/docs/k", "", "Origin", origin)
			o, c := got.Header.Get("Access-Control-Allow-Origin"), got.Header.Get("Access-Control-Allow-Credentials")
			if want := allowed == "*" || origin == allowed; (o != "") != want || o == "*" && c != "" || want && c != credentials {
				t.Errorf("rule %s, origin %s: allowed %q with credentials %q", allowed, origin, o, c)
			}
		}
	}
}

// Responses disable content sniffing, and anonymous callers cannot override the stored headers.
func TestAttack_A17_ResponsesAreNotSniffed(t *testing.T) {
	b := newTestServer(t).createDocsBucket("k", "source").makePublic()
	for _, rt := range routes() {
		target, header := sampleRequest(rt)
		for _, anonymous := range []bool{true, false} {
			r := b.request(rt.method, target+map[bool]string{true: "&", false: "?"}[strings.Contains(target, "?")]+"x=%3Cscript%3E", "")
			for k := range header {
				r.Header.Set(k, header.Get(k))
			}
			if !anonymous {
				signHeader(testCredentials)(r)
			}
			got := b.send(r)
			if got.Header.Get("X-Content-Type-Options") != "nosniff" || strings.Contains(got.Header.Get("Content-Type"), "html") || strings.Contains(got.body, "<script") {
				t.Errorf("%s answers %v %s", rt.op, got.Header, got.body)
			}
		}
	}
	b.wantStatus(200, b.do("PUT", "/docs", ""))
	b.wantStatus(200, b.do("PUT", "/docs/page", "<script>", "Content-Type", "text/plain"))
	b.makePublic()
	for _, o := range params.Overridable {
		b.wantError(400, "InvalidRequest", b.doAs(nil, "GET", "/docs/page?"+o.Argument+"=text/html", ""))
	}
	u := b.request("GET", "/docs/page?response-content-type=text/html", "")
	u.URL = sigv4.Presign(u, testCredentials, "us-east-1", "s3", testTime, time.Minute)
	b.wantStatus(200, b.send(u))
}
