package miniopolicy

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"holdfast/identity/policy"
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
		{name: "a version read includes the current version", from: `"Effect":"Allow","Action":"s3:GetObjectVersion","Resource":"*"`,
			want: `"Effect":"Allow","Action":["s3:GetObjectVersion","s3:GetObject"],"Resource":"*"`},
		{name: "also in a denial", from: `"Effect":"Deny","Action":"s3:GetObjectVersion","Resource":"*"`,
			want: `"Effect":"Deny","Action":["s3:GetObjectVersion","s3:GetObject"],"Resource":"*"`},
		{name: "but not through a wildcard", from: `"Effect":"Allow","Action":"s3:GetObjectV*","Resource":"*"`,
			want: `"Effect":"Allow","Action":"s3:GetObjectV*","Resource":"*"`},
		{name: "ACLs are not granted", from: `"Effect":"Allow","Action":"s3:PutBucketPolicy","Resource":"*"`,
			want: `"Effect":"Allow","Action":"s3:PutBucketPolicy","Resource":"*"`},
		{name: "ACLs are denied", from: `"Effect":"Deny","Action":"s3:PutBucketPolicy","Resource":"*"`,
			want: `"Effect":"Deny","Action":["s3:PutBucketPolicy","s3:PutBucketAcl","s3:PutObjectAcl","s3:PutObjectVersionAcl"],"Resource":"*"`},
		{name: "a bucket's own policy", ofBucket: true, from: `"Effect":"Allow","Principal":"*","Action":["s3:*"],"Resource":["arn:aws:s3:::b/*"]`,
			want: `"Effect":"Allow","Principal":"*","Action":["s3:*"],"Resource":["arn:aws:s3:::b/*"]`},
	} {
		use := ImportedUser
		if row.ofBucket {
			use = ImportedBucket
		}
		tr := newTranslator([]byte(singleStatementPolicy(row.from)), use)
		tr.addImplied(slices.Concat(versionActions, otherImpliedActions))
		got := tr.encode()
		var a, b any
		if err := json.Unmarshal([]byte(got), &a); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte(singleStatementPolicy(row.want)), &b); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(a, b) {
			t.Errorf("%s: %s", row.name, got)
		}
		if noted := len(tr.added) > 0 || strings.Contains(fmt.Sprint(tr.notes), "also covers"); noted != (row.from != row.want || strings.Contains(row.name, "would reach")) {
			t.Errorf("%s: notes %q", row.name, tr.notes)
		}
	}
}

func TestTranslateConvertsSyntax(t *testing.T) {
	const list = `"Action":"s3:ListAllMyBuckets","Effect":"Allow","Resource":"*"`
	for _, row := range []struct {
		use        Use
		from, want string
	}{
		{AdminAPI, `{` + list + `,"Sid":"a b"},{` + list + `,"Sid":"a-b"},{` + list + `,"Sid":"-"}`, `{` + list + `,"Sid":"ab"},{` + list + `,"Sid":"ab2"},{` + list + `,"Sid":""}`},
		{AdminAPI, `{"action":"s3:ListAllMyBuckets","effect":"Allow","resource":"*","Principal":"*"}`, `{` + list + `}`},
		{AdminAPI, `{"Action":"kms:*","Effect":"Allow"}`, `{"Action":"kms:*","Effect":"Allow","Resource":"arn:aws:admin:::minio"}`},
		{AdminAPI, `{"Action":"kms:*","Effect":"Deny","Resource":"arn:minio:kms:::k"}`, `{"Action":"kms:*","Effect":"Deny","Resource":"*"}`},
		{AdminAPI, `{"Action":"s3:DeleteObjectVersion","Effect":"Allow","Resource":"*"}`, `{"Action":"s3:DeleteObjectVersion","Effect":"Allow","Resource":"*"}`},
		{ImportedUser, `{"Action":"s3:DeleteObjectVersion","Effect":"Allow","Resource":"*"},{"Action":"admin:*","Effect":"Allow"},{` + list + `}`, `{` + list + `}`},
	} {
		got := Translate([]byte(`{"Statement":[`+row.from+`]}`), row.use).Text
		if want := `{"Statement":[` + row.want + `]}`; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		if _, err := policy.Compile([]byte(got), policy.Rules{}); err != nil {
			t.Errorf("%s: %v", got, err)
		}
	}
}

// An empty result would remove the restrictions of an access key.
func TestTranslateKeepsInvalidDocumentsInvalid(t *testing.T) {
	for _, doc := range []string{
		`null`, `{`, `{"Statement":[]}`, `{"Statement":[null]}`, `{"Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},1]}`,
		singleStatementPolicy(`"Effect":"Allow","effect":"Deny","Action":"s3:*","Resource":"*"`),
		singleStatementPolicy(`"Effect":"Allow","Action":"s3:*","Resource":"*","Conditions":{}`),
		singleStatementPolicy(`"Effect":{},"Sid":[],"Action":["s3:GetObject",1],"Resource":{}`),
	} {
		got := Translate([]byte(doc), AdminAPI).Text
		if _, err := policy.Compile([]byte(got), policy.Rules{}); err == nil || got == "" {
			t.Errorf("%s became %q", doc, got)
		}
	}
}

func TestBuiltInVariantsEqualTheirTranslation(t *testing.T) {
	for _, name := range []string{"readonly", "writeonly"} {
		original, _ := policy.FindCanned(name)
		variant, _ := policy.MinIOVariant(name)
		var got, want any
		if json.Unmarshal([]byte(variant.Document), &got) != nil || json.Unmarshal([]byte(Translate([]byte(original.Document), AdminAPI).Text), &want) != nil {
			t.Fatalf("%s is not JSON", name)
		}
		if ignoreArrays := strings.NewReplacer("[", "", "]", ""); ignoreArrays.Replace(fmt.Sprint(got)) != ignoreArrays.Replace(fmt.Sprint(want)) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
