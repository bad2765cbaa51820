package server

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"holdfast/rescue/setaside"
)

func TestLimitedCandidateSetsCoverEachVersionOnce(t *testing.T) {
	const total, limit = 100, 8
	seen := map[string]int{}
	for after, more := "", true; more; {
		set := candidateSet{after: after, limit: limit, versions: map[string]setaside.Version{}}
		for _, n := range rand.Perm(2 * total) {
			if set.add(setaside.Version{Key: fmt.Sprint(n % total)}); len(set.versions) > limit {
				t.Fatalf("the set holds %d versions", len(set.versions))
			}
		}
		for _, v := range set.versions {
			seen[v.Key]++
		}
		after, more = set.last, set.last != ""
	}
	for n := range total {
		if count := seen[fmt.Sprint(n)]; count != 1 {
			t.Errorf("version %d was in %d sets", n, count)
		}
	}
}
