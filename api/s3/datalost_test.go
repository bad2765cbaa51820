package s3

import (
	"net/http"
	"testing"

	"holdfast/internal/kind"
	"holdfast/object"
)

func TestLostDataIsNotRetryable(t *testing.T) {
	if r := toAPIError(kind.Wrap(kind.Corrupt, object.ErrDataLost, "part 1")); r.status != http.StatusGone || r.code != "ObjectDataLost" {
		t.Errorf("got %d %s, want 410 ObjectDataLost", r.status, r.code)
	}
}
