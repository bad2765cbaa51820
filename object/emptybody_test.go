package object

import (
	"bytes"
	"errors"
	"testing"
)

// TestEmptyBodyIsReadToEOF checks every storage path, because the signature and checksum of a body
// are verified at EOF.
func TestEmptyBodyIsReadToEOF(t *testing.T) {
	wrong := errors.New("wrong signature")
	for _, inline := range []int{0, -1} {
		for _, full := range []bool{false, true} {
			for _, sealed := range []bool{false, true} {
				s := newStoreWithInlineLimit(t, inline)
				s.placer.full = full
				r := PutRequest{Bucket: "b", Key: "k", Body: failingReader{bytes.NewReader(nil), wrong}}
				if sealed {
					r.Customer = newCustomerKey(t, 1)
				}
				if _, err := s.Put(t.Context(), r); !errors.Is(err, wrong) {
					t.Errorf("inline limit %d, full %t, sealed %t: got %v", inline, full, sealed, err)
				}
			}
		}
	}
}
