package targets

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"holdfast/meta/documents"
	"holdfast/meta/metatest"
	"holdfast/proto/metapb"
)

// TestTargetsSpanningSeveralPagesAreLoaded uses large CA certificates to exceed one response page.
// Events for a target that is not loaded would be dropped.
func TestTargetsWithLargeCAsAreAllKnown(t *testing.T) {
	groups := metatest.New(1)
	for i := range 12 {
		name := fmt.Sprint("t", i)
		value, err := json.Marshal(Target{Name: name, Kind: Webhook, URL: "https://127.0.0.1:1/", CA: strings.Repeat("x", 240<<10)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := documents.Change(t.Context(), groups, &metapb.DocumentChange{Collection: collection, Name: name, Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	n := node(t, groups, newRoot(t), &outboxes{})
	if err := n.read(t.Context(), 0); err != nil || len(n.Names()) != 12 {
		t.Errorf("loaded %q, %v", n.Names(), err)
	}
}
