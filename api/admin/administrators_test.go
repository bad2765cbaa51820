package admin

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"holdfast/api/permissions"
	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/identity/policy"
)

func TestOnlyRootSeesBucketPolicyStatements(t *testing.T) {
	p, err := policy.Compile([]byte(`{"Version":"2012-10-17","Statement":[{"Sid":"Hidden","Effect":"Allow","Principal":"*","Action":"s3:GetObject",`+
		`"Resource":["arn:aws:s3:::b/open","arn:aws:s3:::b/canary/*"]}]}`), policy.Rules{Kind: policy.Bucket, Bucket: "b"})
	if err != nil {
		t.Fatal(err)
	}
	d := policy.Decision{Effect: policy.Allow, By: policy.Bucket.String(), Sid: "Hidden", Source: p}
	for _, forRoot := range []bool{false, true} {
		text, err := json.Marshal(newSimulationResult(&access.Subject{}, &permissions.Outcome{Decision: d}, forRoot))
		if err != nil || strings.Contains(string(text), "canary") != forRoot || !strings.Contains(string(text), `"number":1,"sid":"Hidden"`) {
			t.Errorf("root %t: %s, %v", forRoot, text, err)
		}
	}
}

func TestOnlyRootWeakensTheScheme(t *testing.T) {
	f := newServer(t)
	set := func() error {
		_, err := SetScheme.handle(t.Context(), &call{Server: f.Server}, url.Values{"scheme": {"2+1"}, "allow_weaker": {"true"}})
		return err
	}
	// The CLI's --yes sends allow_weaker for every scheme.
	if err := set(); err != nil || !slices.Equal(f.fake.calls, []string{"scheme 2+1 weaker=false"}) {
		t.Errorf("a scheme that is not weaker: %v, %q", err, f.fake.calls)
	}
	f.fake.err = &operations.RejectedError{Code: operations.CodeLowerTolerance, Reason: "weaker"}
	if status, _, message := errorResponse(set()); status != http.StatusForbidden || !strings.Contains(message, "root credentials") {
		t.Errorf("a weaker scheme: %d %s", status, message)
	}
}
