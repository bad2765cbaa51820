package targets

import (
	"net/http"
	"slices"
	"testing"

	"holdfast/identity/sigv4"
)

// TestImplicitTargetIsKeptWhileReferenced checks that a target created by "mc replicate add" is
// removed only with the last rule that refers to it, even if that rule is disabled.
func TestImplicitTargetIsKeptWhileReferenced(t *testing.T) {
	s := newTenants(t)
	if _, err := s.all.Add(t.Context(), Target{Name: "dr", Kind: S3, URL: "https://127.0.0.1:1", Implicit: true}, Credentials{User: "operator", Password: "the-key-of-the-target"}); err != nil {
		t.Fatal(err)
	}
	keys := map[string]sigv4.Credentials{}
	for _, account := range []string{"research", "other"} {
		keys[account] = s.createAccount(account)
		s.putSetting(keys[account], "?replication", replicationConfig("copies", "Disabled"), http.StatusOK)
	}
	gone := func() bool {
		t.Helper()
		if err := s.all.Release(t.Context(), "dr"); err != nil {
			t.Fatal(err)
		}
		known, err := s.all.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return !slices.ContainsFunc(known, func(one Status) bool { return one.Name == "dr" })
	}
	for left := 2; left > 0; left-- {
		used, err := s.all.BucketsUsing(t.Context(), "dr")
		if err != nil || len(used) != left {
			t.Fatalf("%d buckets have rules: %q, %v", left, used, err)
		}
		if gone() {
			t.Fatalf("target was removed although %q have rules", used)
		}
		s.doRequest(http.MethodDelete, keys[used[0]], "?replication", "", http.StatusNoContent)
	}
	if !gone() {
		t.Error("target was kept although no rule refers to it")
	}
}
