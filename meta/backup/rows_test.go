package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
)

// FuzzReadRows checks that a scan returns exactly the matching rows, or reports a corrupt file.
func FuzzReadRows(f *testing.F) {
	for i := range uint16(60) {
		f.Add(i*i, byte(i%7), byte(i%13), byte(i), uint32(i%2)*uint32(i)*397)
	}
	f.Fuzz(func(t *testing.T, rows uint16, perChunk, first, gap byte, corruptAt uint32) {
		prefixes := [][]byte{fmt.Appendf(nil, "%03d", first), fmt.Appendf(nil, "%03d", int(first)+int(gap))}
		var file bytes.Buffer
		var want, got []string
		row := 0
		if err := Encode(&file, Header{}, func() (chunk []byte, _ error) {
			if row == int(rows) {
				return nil, io.EOF
			}
			for end := min(int(rows), row+1+int(perChunk)); row < end; row++ {
				key := fmt.Appendf(nil, "%05d", row)
				chunk = append(binary.LittleEndian.AppendUint64(chunk, uint64(len(key))), key...)
				if bytes.HasPrefix(key, prefixes[0]) || bytes.HasPrefix(key, prefixes[1]) {
					want = append(want, string(key))
				}
			}
			return chunk, nil
		}); err != nil {
			t.Fatal(err)
		}
		d := decoder{source: bytes.NewReader(file.Bytes())}
		if _, err := d.readHeader(); err != nil {
			t.Fatal(err)
		}
		if corruptAt != 0 {
			file.Bytes()[corruptAt%uint32(file.Len())] ^= 1
		}
		reads := 0
		for offset := int64(0); reads == 0 || offset != 0; reads++ {
			var err error
			offset, err = (&Reader{decoder: d}).ReadRows(offset, prefixes, func(key, _ []byte) error {
				got = append(got, string(key))
				return nil
			})
			if corruptAt != 0 && errors.Is(err, ErrCorrupt) {
				return
			} else if err != nil {
				t.Fatal(err)
			}
		}
		if !slices.Equal(got, want) || reads > len(want)+int(rows)/maxSkippedChunks+5 {
			t.Errorf("got %d rows in %d reads, want %d rows", len(got), reads, len(want))
		}
	})
}
