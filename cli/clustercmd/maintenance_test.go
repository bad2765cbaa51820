package clustercmd

import (
	"testing"

	"holdfast/cluster/operations"
)

// A drain knows which metadata replicas must move before it has counted the shards.
func TestRebalanceSummaryBeforeSurvey(t *testing.T) {
	status := operations.RebalanceStatus{LeftReplicas: 22}
	if got := formatRebalanceSummary(&status); got != "calculating" {
		t.Errorf("got %q, want \"calculating\"", got)
	}
}
