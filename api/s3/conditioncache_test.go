package s3

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// countedValues is the number of values in countedCondition.
const countedValues = 40

// countedCondition returns a condition on the user agent that never holds. Its evaluations can be
// counted from outside: each value has too many wildcards to be resolved without an allocation.
func countedCondition() string {
	value := `"${aws:PrincipalType}` + strings.Repeat("*z", 10) + `"`
	return `{"StringLike":{"aws:UserAgent":[` + strings.Join(slices.Repeat([]string{value}, countedValues), ",") + `]}}`
}

// countEvaluations estimates how often a request evaluates countedCondition in a Deny statement of
// the caller's policy. The baseline is the same request with a condition that does not allocate.
func countEvaluations(t *testing.T, allowed string, prepare func(*testServer), request func(*testServer)) int {
	allocations := func(condition string) float64 {
		b := newTestServer(t, withOtherIdentity(userWithPolicy(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"`+allowed+`","Resource":"*"},
			{"Effect":"Deny","Action":"s3:*","Resource":"*","Condition":`+condition+`}]}`)))
		prepare(b)
		return testing.AllocsPerRun(3, func() { request(b) })
	}
	return int(allocations(countedCondition())-allocations(`{"StringLike":{"aws:UserAgent":"z"}}`)) / countedValues
}

func deleteBody(entries ...string) (body string, headers []string) {
	body = "<Delete><Object>" + strings.Join(entries, "</Object><Object>") + "</Object></Delete>"
	return body, []string{"Content-Md5", md5Of(body)}
}

func TestConditionIsEvaluatedOncePerRequest(t *testing.T) {
	const items = 100
	const tolerated = items / 5 // the HTTP server and the race detector also allocate
	t.Run("DeleteObjects", func(t *testing.T) {
		var entries []string
		for i := range items {
			entries = append(entries, fmt.Sprintf("<Key>k%d</Key>", i))
		}
		body, headers := deleteBody(entries...)
		n := countEvaluations(t, "s3:*", func(b *testServer) { b.createDocsBucket() }, func(b *testServer) {
			b.wantStatus(200, b.doAs(&otherCredentials, "POST", "/docs?delete", body, append(headers, headerLockBypass, "true")...))
		})
		if n > tolerated {
			t.Errorf("about %d evaluations for %d keys, want 1", n, items)
		}
	})
	t.Run("ListBuckets", func(t *testing.T) {
		n := countEvaluations(t, "s3:ListBucket", func(b *testServer) {
			for i := range items {
				b.wantStatus(200, b.do("PUT", fmt.Sprintf("/bucket-%d", i), ""))
			}
		}, func(b *testServer) { b.wantStatus(200, b.doAs(&otherCredentials, "GET", "/", "")) })
		if n > tolerated {
			t.Errorf("about %d evaluations for %d buckets, want 2", n, items)
		}
	})
}

func TestDeleteObjectsEvaluatesVersionConditionPerEntry(t *testing.T) {
	b := newTestServer(t, withOtherIdentity(userWithPolicy(t, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},
		{"Effect":"Deny","Action":"s3:*","Resource":"*","Condition":{"StringEquals":{"s3:VersionId":"null"}}}]}`))).createDocsBucket("a", "b", "c")
	body, headers := deleteBody("<Key>a</Key>", "<Key>b</Key><VersionId>null</VersionId>", "<Key>c</Key>")
	b.wantStatus(200, b.doAs(&otherCredentials, "POST", "/docs?delete", body, headers...))
	for key, want := range map[string]int{"a": 404, "b": 200, "c": 404} {
		b.wantStatus(want, b.do("GET", "/docs/"+key, ""))
	}
}
