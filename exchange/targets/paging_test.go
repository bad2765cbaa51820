package targets

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"holdfast/internal/testsupport/metatest"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// TestTargetsSpanningSeveralPagesAreLoaded uses large CA certificates to exceed one response page.
// Events for a target that is not loaded would be dropped.
func TestTargetsSpanningSeveralPagesAreLoaded(t *testing.T) {
	groups := metatest.New(1)
	for i := range 12 {
		name := fmt.Sprint("t", i)
		value, err := json.Marshal(Target{Name: name, Kind: Webhook, URL: "https://127.0.0.1:1/", CA: strings.Repeat("x", 240<<10)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := documents.ApplyChanges(t.Context(), groups, &metapb.DocumentChange{Collection: collection, Name: name, Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	n := newTestTargets(t, groups, newClusterSecret(t), &fakeOutboxes{})
	if err := n.refresh(t.Context(), 0); err != nil || len(n.Names()) != 12 {
		t.Errorf("loaded %q, %v", n.Names(), err)
	}
}
