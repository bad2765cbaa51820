package policy

import (
	"testing"

	"pgregory.net/rapid"
)

func TestCacheNeverChangesDecision(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		doc := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*","Condition":` + drawCondition(t) + `}]}`
		compiled, err := Compile([]byte(doc), Rules{Kind: Identity})
		if err != nil {
			t.Fatal(err)
		}
		p, cache := &Policies{Identity: []*Policy{compiled}}, new(Cache)
		for range 2 * maxCachedResults {
			r := drawRequest(t)
			want := Evaluate(r, p)
			r.Cache = cache
			if got := Evaluate(r, p); got != want {
				t.Fatalf("got %+v with a cache, want %+v\n%s\n%+v", got, want, doc, r)
			}
		}
	})
}

func TestCacheComparesVariables(t *testing.T) {
	compiled, err := Compile([]byte(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*",
		"Condition":{"StringEquals":{"aws:Referer":"${s3:VersionId}"}}}]}`), Rules{Kind: Identity})
	if err != nil {
		t.Fatal(err)
	}
	r := Request{Action: DeleteObjectVersion, Principal: testPrincipals()["alice"], Resource: tableResource("own/a"), Cache: new(Cache)}
	for _, version := range []string{"v1", "v2", "v1"} {
		r.Keys = map[string][]string{"aws:referer": {"v1"}, "s3:versionid": {version}}
		if got := Evaluate(&r, &Policies{Identity: []*Policy{compiled}}).Allowed(); got != (version == "v1") {
			t.Errorf("version %s: allowed = %t", version, got)
		}
	}
}
