package form

import (
	"encoding/base64"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/kind"
)

func FuzzPostForm(f *testing.F) {
	f.Add("--b\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nuser/${filename}\r\n"+
		"--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.txt\"\r\nContent-Type: text/plain\r\n\r\nhello world\r\n--b--\r\n", "b")
	f.Add("--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\nx\r\n--b", "b")
	f.Fuzz(func(t *testing.T, body, boundary string) {
		p := newPostForm(strings.NewReader(body), boundary)
		if p.readFields() != nil {
			return
		}
		r, n, whole, err := p.OpenFile(int64(len(body)), func(int64) error { return nil }, func() {})
		if err != nil {
			return
		}
		got, err := io.ReadAll(r)
		if err == nil && (int64(len(got)) != n || !whole || !strings.Contains(body, string(got))) {
			t.Fatalf("a file of %d bytes has %d", n, len(got))
		}
	})
}

func FuzzPostPolicy(f *testing.F) {
	f.Add(base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2030-01-01T00:00:00Z","conditions":[
		{"bucket":"docs"},["starts-with","$key","user/"],["content-length-range",0,1024]]}`)))
	f.Add(base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2030-01-01T00:00:00Z","conditions":[["eq","$key",null],{"acl":1}]}`)))
	f.Fuzz(func(t *testing.T, text string) {
		p, err := parsePostPolicy(text)
		if err != nil {
			if !kind.Is(err, kind.InvalidPolicyDocument) {
				t.Fatal(err)
			}
			return
		}
		fields := map[string]string{"x-amz-meta-nobody-named-me": "x"}
		covered := slices.ContainsFunc(p.conditions, func(c postCondition) bool { return c.field == "x-amz-meta-nobody-named-me" })
		if p.check(fields, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)) == nil && !covered {
			t.Fatal("a field without a condition was accepted")
		}
	})
}
