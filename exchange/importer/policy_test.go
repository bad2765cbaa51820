package importer

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// singleStatementPolicy returns a policy document with one statement.
func singleStatementPolicy(rest string) string {
	return `{"Version":"2012-10-17","Statement":[{` + rest + `}]}`
}

// TestTranslationPreservesPolicyMeaning checks that translation adds exactly what MinIO implies, in
// both Allow and Deny statements.
func TestTranslationPreservesPolicyMeaning(t *testing.T) {
	for _, row := range []struct {
		name, from, want string
		ofBucket         bool
	}{
		{name: "all of a bucket", from: `"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::b/*"]`,
			want: `"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::b/*","arn:aws:s3:::b"]`},
		{name: "reads by version", from: `"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"`,
			want: `"Effect":"Allow","Action":["s3:GetObject","s3:GetObjectVersion"],"Resource":"arn:aws:s3:::b/*"`},
		{name: "lists versions", from: `"Effect":"Allow","Action":["s3:ListBucket"],"Resource":["arn:aws:s3:::b"],"Condition":{"StringLike":{"s3:prefix":["x/*"]}}`,
			want: `"Effect":"Allow","Action":["s3:ListBucket","s3:ListBucketVersions"],"Resource":["arn:aws:s3:::b"],"Condition":{"StringLike":{"s3:prefix":["x/*"]}}`},
		{name: "deletions are not given", from: `"Effect":"Allow","Action":["s3:DeleteObject"],"Resource":["arn:aws:s3:::b/*"]`,
			want: `"Effect":"Allow","Action":["s3:DeleteObject"],"Resource":["arn:aws:s3:::b/*"]`},
		{name: "but denied", from: `"Effect":"Deny","Action":["s3:DeleteObject"],"Resource":["arn:aws:s3:::b/*"]`,
			want: `"Effect":"Deny","Action":["s3:DeleteObject","s3:DeleteObjectVersion"],"Resource":["arn:aws:s3:::b/*"]`},
		{name: "a denial covers the bucket", from: `"Effect":"Deny","Action":["s3:DeleteBucket"],"Resource":["arn:aws:s3:::b*c/*"]`,
			want: `"Effect":"Deny","Action":["s3:DeleteBucket"],"Resource":["arn:aws:s3:::b*c/*","arn:aws:s3:::b*c"]`},
		{name: "a pattern that would reach objects of other buckets", from: `"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::b*c/*"]`,
			want: `"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::b*c/*"]`},
		{name: "one that does not", from: `"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::b*/*"]`,
			want: `"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::b*/*","arn:aws:s3:::b*"]`},
		{name: "a part of a bucket", from: `"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::b/x/*"]`,
			want: `"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::b/x/*"]`},
		{name: "all but", from: `"Effect":"Allow","NotAction":["s3:DeleteObject"],"NotResource":["arn:aws:s3:::b/*"]`,
			want: `"Effect":"Allow","NotAction":["s3:DeleteObject","s3:DeleteObjectVersion"],"NotResource":["arn:aws:s3:::b/*","arn:aws:s3:::b"]`},
		{name: "a bucket's own policy", ofBucket: true, from: `"Effect":"Allow","Principal":"*","Action":["s3:*"],"Resource":["arn:aws:s3:::b/*"]`,
			want: `"Effect":"Allow","Principal":"*","Action":["s3:*"],"Resource":["arn:aws:s3:::b/*"]`},
	} {
		got := translateMinIOPolicy([]byte(singleStatementPolicy(row.from)), row.ofBucket)
		var a, b any
		if err := json.Unmarshal([]byte(got.text), &a); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte(singleStatementPolicy(row.want)), &b); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(a, b) {
			t.Errorf("%s: %s", row.name, got.text)
		}
		if noted := len(got.notes()) > 0; noted != (row.from != row.want || strings.Contains(row.name, "would reach")) {
			t.Errorf("%s: notes %q", row.name, got.notes())
		}
	}
}

// TestUnsupportedLifecycleRulesAreReported checks that rules with MinIO-specific elements are
// dropped and reported without affecting the other rules.
func TestUnsupportedLifecycleRulesAreReported(t *testing.T) {
	const good = `<Rule><ID>tmp</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter><Expiration><Days>7</Days></Expiration></Rule>`
	rule := func(id, action string) string {
		return `<Rule><ID>` + id + `</ID><Status>Enabled</Status><Filter></Filter>` + action + `</Rule>`
	}
	f, err := convertLifecycle(t.Context(), nil, []byte(`<?xml version="1.0" encoding="UTF-8"?><LifecycleConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`+
		rule("newest", `<NoncurrentVersionExpiration><NewerNoncurrentVersions>5</NewerNoncurrentVersions></NoncurrentVersionExpiration>`)+good+
		rule("markers", `<DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>`)+
		rule("versions", `<Expiration><Days>1</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions></Expiration>`)+
		rule("tier", `<Transition><Days>1</Days><StorageClass>COLD</StorageClass></Transition>`)+
		`<ExpiryUpdatedAt>2026-01-01T00:00:00Z</ExpiryUpdatedAt></LifecycleConfiguration>`))
	if err != nil || string(f.text) != `<LifecycleConfiguration>`+good+`</LifecycleConfiguration>` {
		t.Errorf("left: %s", f.text)
	}
	for _, id := range []string{"newest", "markers", "versions", "tier"} {
		if !slices.ContainsFunc(f.lost, func(s string) bool { return strings.HasPrefix(s, "rule "+id+": ") }) {
			t.Errorf("missing %s in %q", id, f.lost)
		}
	}
	if f, err := convertLifecycle(t.Context(), nil, []byte(`<LifecycleConfiguration>`+rule("markers", `<DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>`)+`</LifecycleConfiguration>`)); err != nil || f.text != nil || len(f.lost) != 1 {
		t.Errorf("%+v", f)
	}
}
