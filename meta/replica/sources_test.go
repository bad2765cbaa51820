package replica

import (
	"syscall"
	"testing"

	"holdfast/meta/backup"
)

func TestSourceIsUnusableOnlyIfCorruptOrRepeatedlyUnreadable(t *testing.T) {
	for cause, want := range map[error]int{backup.ErrCorrupt: 1, syscall.EIO: maxFailedReads} {
		var cache sourceCache
		for failures := 1; failures <= want; failures++ {
			var s Source
			cache.recordFailure(&s, cause)
			if cache.describeFailures(&s); (s.Error != "") != (failures == want) || s.Error == "" && s.FailedReads != failures {
				t.Errorf("after %d failures with %q: %+v", failures, cause, s)
			}
		}
	}
}
