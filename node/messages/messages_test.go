package messages

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/node"
)

// Linux paths are arbitrary bytes, but protobuf rejects strings that are not valid UTF-8.
func TestStatusWithAnyPathMarshals(t *testing.T) {
	for _, path := range []string{"/mnt/a", "/mnt/M\xfcller", "/mnt/" + strings.Repeat("ü", MaxStatusStringLen)} {
		m := FromStatus(node.Status{Path: path, Reason: path})
		if _, err := proto.Marshal(m); err != nil || len(m.Path) > MaxStatusStringLen {
			t.Errorf("%.20q: %d bytes, %v", path, len(m.Path), err)
		}
	}
}

func TestStatusCarriesReadErrors(t *testing.T) {
	want := node.Status{ID: [16]byte{1}, ReadErrors: 3}
	if got, err := ToStatus(FromStatus(want)); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
}
