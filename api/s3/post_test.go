package s3

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/api/s3/form"
	"holdfast/internal/testsupport/slowtest"
)

const testScope = "20261122/us-east-1/s3/aws4_request"

// browserForm builds a POST form with a policy. By default, the fields satisfy the conditions.
type browserForm struct {
	fields     [][2]string
	conditions []any
	expires    time.Time
	file       []byte
	filename   string
	after      string // value of a field that follows the file
	noFile     bool
	unsigned   bool
}

func newBrowserForm() *browserForm {
	f := &browserForm{expires: testTime.Add(time.Hour), file: []byte("the bytes"), filename: "C:\\pictures\\cat.jpg"}
	f.fields = [][2]string{{"key", "up/${filename}"}, {"acl", "private"}, {"Content-Type", "image/jpeg"}, {"x-amz-meta-color", "red"},
		{"x-amz-algorithm", "AWS4-HMAC-SHA256"}, {"x-amz-credential", testCredentials.AccessKey + "/" + testScope}, {"x-amz-date", "20261122T103000Z"}}
	f.conditions = []any{map[string]string{"bucket": "docs"}, []any{"starts-with", "$key", "up/"}, map[string]string{"acl": "private"},
		[]any{"eq", "$content-type", "image/jpeg"}, []any{"starts-with", "$x-amz-meta-color", "re"}, []any{"content-length-range", 1, 1 << 23},
		map[string]string{"x-amz-algorithm": "AWS4-HMAC-SHA256"}, []any{"starts-with", "$x-amz-credential", ""}, []any{"starts-with", "$x-amz-date", ""}}
	return f
}

func (f *browserForm) set(name, value string) {
	for i := range f.fields {
		if f.fields[i][0] == name {
			f.fields[i][1] = value
			return
		}
	}
	f.fields = append(f.fields, [2]string{name, value})
}

func (f *browserForm) drop(name string) {
	f.fields = slices.DeleteFunc(f.fields, func(p [2]string) bool { return p[0] == name })
}

func testMAC(key []byte, msg string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(msg))
	return h.Sum(nil)
}

func signPolicy(policy string) string {
	k := []byte("AWS4" + testCredentials.SecretKey)
	for _, s := range strings.Split(testScope, "/") {
		k = testMAC(k, s)
	}
	return hex.EncodeToString(testMAC(k, policy))
}

func (f *browserForm) policy() string {
	b, _ := json.Marshal(map[string]any{"expiration": f.expires.Format("2006-01-02T15:04:05.000Z"), "conditions": f.conditions})
	return base64.StdEncoding.EncodeToString(b)
}

func (f *browserForm) body() (string, string) {
	var b bytes.Buffer
	w := multipart.NewWriter(&b)
	for _, p := range f.fields {
		_ = w.WriteField(p[0], p[1])
	}
	if !f.unsigned {
		_ = w.WriteField("policy", f.policy())
		_ = w.WriteField("x-amz-signature", signPolicy(f.policy()))
	}
	if !f.noFile {
		p, _ := w.CreateFormFile("file", f.filename)
		_, _ = p.Write(f.file)
	}
	if f.after != "" {
		_ = w.WriteField("submit", f.after)
	}
	_ = w.Close()
	return b.String(), w.FormDataContentType()
}

func (ts *testServer) post(f *browserForm, pairs ...string) reply {
	ts.t.Helper()
	body, typ := f.body()
	return ts.send(ts.request("POST", "/docs", body, append(pairs, "Content-Type", typ)...))
}

func TestPostObject(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	r := b.wantStatus(204, b.post(newBrowserForm()))
	o := b.engine.objects["docs/up/C:\\pictures\\cat.jpg"]
	if o != nil {
		t.Fatal("the browser's path is in the key")
	}
	o = b.engine.objects["docs/up/cat.jpg"]
	if o == nil || string(o.data) != "the bytes" || o.Headers["Content-Type"] != "image/jpeg" || o.Metadata["color"] != "red" {
		t.Fatalf("stored %+v", o)
	}
	if r.Header.Get("Location") != b.http.URL+"/docs/up/cat.jpg" || r.Header.Get("ETag") != quoteETag(o.ETag) {
		t.Fatalf("answered %v", r.Header)
	}
	f := newBrowserForm()
	f.set("success_action_status", "201")
	f.conditions = append(f.conditions, []any{"starts-with", "$success_action_status", ""})
	if r := b.wantStatus(201, b.post(f)); !strings.Contains(r.body, "<Key>up/cat.jpg</Key>") {
		t.Fatal(r.body)
	}
	f = newBrowserForm()
	f.set("success_action_redirect", "https://example.org/done?a=b")
	f.conditions = append(f.conditions, []any{"starts-with", "$success_action_redirect", "https://example.org/"})
	b.http.Client().CheckRedirect = noRedirect
	if r := b.wantStatus(303, b.post(f)); !strings.HasPrefix(r.Header.Get("Location"), "https://example.org/done?a=b&bucket=docs&key=up%2Fcat.jpg&etag=%22") {
		t.Fatal(r.Header)
	}
}

// Fields after the file, typically the submit button, are ignored for every file size.
func TestPostObjectIgnoresFieldsAfterFile(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	b := newTestServer(t).createDocsBucket()
	for _, size := range []int{0, 11, form.ReadAhead, form.ReadAhead + 1, form.ReadAhead + form.MaxTrailing, form.ReadAhead + form.MaxTrailing + 500, 3 << 20} {
		for _, after := range []string{"", "Upload", strings.Repeat("x", 60_000)} {
			f := newBrowserForm()
			f.conditions[5] = []any{"content-length-range", size, size}
			f.file, f.after = bytes.Repeat([]byte("\r\n--\r\nno boundary"), 1+size/16)[:size], after
			b.wantStatus(204, b.post(f))
			if o := b.engine.objects["docs/up/cat.jpg"]; !bytes.Equal(o.data, f.file) {
				t.Fatalf("file of %d bytes with %d trailing bytes: stored %d", size, len(after), len(o.data))
			}
			delete(b.engine.objects, "docs/up/cat.jpg")
		}
	}
	f := newBrowserForm()
	f.file, f.after = make([]byte, 3<<20), strings.Repeat("x", form.MaxTrailing)
	b.wantError(400, "MalformedPOSTRequest", b.post(f))
	f.after = ""
	f.conditions[5] = []any{"content-length-range", 0, 3<<20 - 1}
	b.wantError(400, "EntityTooLarge", b.post(f))
	f.conditions[5] = []any{"content-length-range", 3<<20 + 1, 4 << 20}
	b.wantError(400, "EntityTooSmall", b.post(f))
	body, typ := f.body()
	body = body[:2<<20] // in the middle of the file
	b.wantError(400, "MalformedPOSTRequest", b.send(b.request("POST", "/docs", body, "Content-Type", typ)))
	if len(b.engine.objects) != 0 {
		t.Fatal("a refused form was stored")
	}
}

// ${filename} is expanded in every field before the policy is checked.
func TestPostObjectExpandsFilename(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	f := newBrowserForm()
	f.set("x-amz-meta-color", "red ${filename}, ${filename}")
	f.set("Content-Disposition", `attachment; filename="${filename}"`)
	f.conditions = append(f.conditions, []any{"eq", "$Content-Disposition", `attachment; filename="cat.jpg"`})
	b.wantStatus(204, b.post(f))
	o := b.engine.objects["docs/up/cat.jpg"]
	if o.Metadata["color"] != "red cat.jpg, cat.jpg" || o.Headers["Content-Disposition"] != `attachment; filename="cat.jpg"` {
		t.Errorf("stored %v, %v", o.Metadata, o.Headers)
	}
	f.filename = strings.Repeat("n", 7000)
	f.set("x-amz-meta-color", strings.Repeat("${filename}", 1500)) // 10 MB
	b.wantError(400, "MaxPostPreDataLengthExceeded", b.post(f))
}

func TestPostObjectJoinsRepeatedFields(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	f := newBrowserForm()
	f.fields = append(f.fields, [2]string{"X-Amz-Meta-Color", "blue"})
	b.wantStatus(204, b.post(f))
	if o := b.engine.objects["docs/up/cat.jpg"]; o.Metadata["color"] != "red,blue" {
		t.Errorf("stored %v", o.Metadata)
	}
}

// Each case violates one condition or forges one field. The form must fail with the same error as
// on AWS, and nothing may be stored.
func TestAttack_A7_FormPolicyIsEnforced(t *testing.T) {
	b := newTestServer(t).createDocsBucket()
	for _, c := range []struct {
		name   string
		change func(f *browserForm)
		status int
		code   string
	}{
		{"expired", func(f *browserForm) { f.expires = testTime }, 403, "AccessDenied"},
		{"another bucket", func(f *browserForm) { f.conditions[0] = map[string]string{"bucket": "other"} }, 403, "AccessDenied"},
		{"any bucket", func(f *browserForm) { f.conditions[0] = map[string]string{"x-ignore-me": ""} }, 403, "AccessDenied"},
		{"another key", func(f *browserForm) { f.set("key", "down/x") }, 403, "AccessDenied"},
		{"no prefix but a part", func(f *browserForm) { f.set("key", "x/up/x") }, 403, "AccessDenied"},
		{"another acl", func(f *browserForm) { f.set("acl", "public-read") }, 403, "AccessDenied"},
		{"another type", func(f *browserForm) { f.set("Content-Type", "text/html") }, 403, "AccessDenied"},
		{"other metadata", func(f *browserForm) { f.set("x-amz-meta-color", "blue") }, 403, "AccessDenied"},
		{"missing metadata", func(f *browserForm) { f.drop("x-amz-meta-color") }, 403, "AccessDenied"},
		{"a field more", func(f *browserForm) { f.set("x-amz-meta-more", "x") }, 403, "AccessDenied"},
		{"a storage field more", func(f *browserForm) { f.set("x-amz-server-side-encryption", "AES256") }, 403, "AccessDenied"},
		{"tags more", func(f *browserForm) { f.set("tagging", "<Tagging/>") }, 403, "AccessDenied"},
		{"a redirect more", func(f *browserForm) { f.set("success_action_redirect", "https://evil.example") }, 403, "AccessDenied"},
		{"too large", func(f *browserForm) { f.conditions[5] = []any{"content-length-range", 1, 8} }, 400, "EntityTooLarge"},
		{"too small", func(f *browserForm) { f.file = nil }, 400, "EntityTooSmall"},
		{"too large by a second range", func(f *browserForm) { f.conditions = append(f.conditions, []any{"content-length-range", 0, 8}) }, 400, "EntityTooLarge"},
		{"signature", func(f *browserForm) {
			f.unsigned = true
			f.set("policy", f.policy())
			f.set("x-amz-signature", flipHexDigit(signPolicy(f.policy()), 9))
		}, 403, "SignatureDoesNotMatch"},
		{"unknown key", func(f *browserForm) { f.set("x-amz-credential", "AKIANOBODY/"+testScope) }, 403, "SignatureDoesNotMatch"},
		{"another day", func(f *browserForm) { f.set("x-amz-date", "20261121T103000Z") }, 400, "AuthorizationQueryParametersError"},
		{"unsigned", func(f *browserForm) { f.unsigned = true; f.fields = [][2]string{{"key", "x"}} }, 403, "AccessDenied"},
		{"policy without signature", func(f *browserForm) { f.unsigned = true; f.set("policy", f.policy()) }, 400, "InvalidArgument"},
		{"signature without policy", func(f *browserForm) { f.unsigned = true; f.set("x-amz-signature", signPolicy("")) }, 400, "InvalidArgument"},
		{"empty policy", func(f *browserForm) { f.unsigned = true; f.set("policy", ""); f.set("x-amz-signature", signPolicy("")) }, 400, "InvalidPolicyDocument"},
		{"a value more", func(f *browserForm) { f.fields = append(f.fields, [2]string{"acl", "public-read"}) }, 403, "AccessDenied"},
		{"a policy more", func(f *browserForm) { f.fields = append(f.fields, [2]string{"policy", f.policy()}) }, 403, "SignatureDoesNotMatch"},
		{"no $", func(f *browserForm) { f.conditions = append(f.conditions, []any{"eq", "acl", "private"}) }, 403, "AccessDenied"},
		{"no numbers", func(f *browserForm) { f.conditions[5] = []any{"content-length-range", "one", 8} }, 403, "AccessDenied"},
		{"no algorithm", func(f *browserForm) { f.drop("x-amz-algorithm"); f.drop("x-amz-credential") }, 400, "InvalidArgument"},
		{"policy alone", func(f *browserForm) {
			f.unsigned = true
			f.fields = [][2]string{{"key", "up/x"}, {"policy", f.policy()}}
		}, 403, "AccessDenied"},
		{"no file", func(f *browserForm) { f.noFile = true }, 400, "IncorrectNumberOfFilesInPostRequest"},
		{"fields too large", func(f *browserForm) { f.set("x-ignore-me", strings.Repeat("x", form.MaxFields)) }, 400, "MaxPostPreDataLengthExceeded"},
		{"empty condition", func(f *browserForm) { f.conditions = append(f.conditions, map[string]string{}) }, 400, "InvalidPolicyDocument"},
		{"unknown operator", func(f *browserForm) { f.conditions = append(f.conditions, []any{"ends-with", "$key", ""}) }, 400, "InvalidPolicyDocument"},
		{"a name for the bucket", func(f *browserForm) { f.set("bucket", "other") }, 403, "AccessDenied"},
	} {
		f := newBrowserForm()
		c.change(f)
		r := b.post(f)
		if r.StatusCode != c.status || r.code() != c.code {
			t.Errorf("%s: got %d %s", c.name, r.StatusCode, r.body)
		}
		if len(b.engine.objects) != 0 {
			t.Fatalf("%s: stored", c.name)
		}
	}
	// The request's own headers are ignored.
	b.wantStatus(204, b.post(newBrowserForm(), "X-Amz-Acl", "public-read", "X-Amz-Meta-More", "x"))
	if m := b.engine.objects["docs/up/cat.jpg"].Metadata; len(m) != 1 {
		t.Fatalf("metadata by headers: %v", m)
	}
}

func TestPostSignatureV2IsOffByDefault(t *testing.T) {
	f := newBrowserForm()
	f.unsigned = true
	f.fields, f.conditions = f.fields[:4], f.conditions[:6]
	f.set("AWSAccessKeyId", testCredentials.AccessKey)
	f.set("policy", f.policy())
	h := hmac.New(sha1.New, []byte(testCredentials.SecretKey))
	h.Write([]byte(f.policy()))
	f.set("signature", base64.StdEncoding.EncodeToString(h.Sum(nil)))
	newTestServer(t).createDocsBucket().wantError(400, "InvalidRequest", newTestServer(t).createDocsBucket().post(f))
	b := newTestServer(t, func(c *Config) { c.PostSignatureV2 = true }).createDocsBucket()
	b.wantStatus(204, b.post(f))
	f.set("signature", base64.StdEncoding.EncodeToString(make([]byte, 20)))
	b.wantError(403, "SignatureDoesNotMatch", b.post(f))
	f.set("AWSAccessKeyId", "nobody")
	b.wantError(403, "SignatureDoesNotMatch", b.post(f))
}

func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
