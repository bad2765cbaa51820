package access

import (
	"slices"
	"strconv"
	"testing"
)

func TestLongLineageRetainsFirstAndNewestKeys(t *testing.T) {
	l := Lineage{Subject: "ann"}
	for i := range 20 {
		l = l.Extend(strconv.Itoa(i))
	}
	if want := []string{"0", "13", "14", "15", "16", "17", "18", "19"}; !slices.Equal(l.Keys, want) || l.Subject != "ann" {
		t.Errorf("got %+v, want the keys %v and the subject ann", l, want)
	}
}
