package object

import (
	"bytes"
	"context"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
)

func (s *testStore) exportCiphertext() ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Minute)
	defer cancel()
	v, err := s.OpenSealed(ctx, "b", "k", "")
	must(s.t, err)
	var out bytes.Buffer
	err = v.WriteFrames(ctx, &out, 0, len(v.Records))
	return out.Bytes(), err
}

func TestCorruptCiphertextIsNeverExported(t *testing.T) {
	for name, c := range map[string]struct {
		corrupt, offline       []int // drives; the second stripe is corrupted
		hung, suspect, damaged bool
	}{
		"corrupt shard":             {corrupt: []int{0}},
		"two corrupt shards":        {corrupt: []int{0, 1}, damaged: true},
		"offline drives":            {offline: []int{0, 5}},
		"hung drive":                {hung: true},
		"corrupt shard and offline": {corrupt: []int{0}, offline: []int{5}, damaged: true},
		"suspect and intact":        {suspect: true},
		"suspect and offline":       {corrupt: []int{0}, offline: []int{4, 5}, suspect: true, damaged: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) {
				s := newStore(t)
				s.put("k", s.randomBytes(5_000_000), newCustomerKey(t, 7))
				data := s.listDataIDs(s.drives[0])
				want, err := s.exportCiphertext()
				must(t, err)
				for _, drive := range c.corrupt {
					s.corruptBlock(drive, 1)
				}
				for _, drive := range c.offline {
					s.drives[drive].(*nodetest.Drive).SetOffline(true)
				}
				if c.hung {
					defer s.drives[5].(*nodetest.Drive).Hang(nodetest.Read)()
				}
				if c.suspect {
					s.MarkSuspect(data)
				}
				got, err := s.exportCiphertext()
				if c.damaged {
					wantKind(t, err, kind.Corrupt)
					if _, marked := s.reader.suspects.ids[data[0]]; !marked || !bytes.HasPrefix(want, got) {
						t.Errorf("marked as suspect: %t; only intact bytes sent: %t", marked, bytes.HasPrefix(want, got))
					}
					return
				}
				if err != nil || !bytes.Equal(got, want) {
					t.Fatalf("the ciphertext differs: %d of %d bytes, %v", len(got), len(want), err)
				}
				if len(c.corrupt) > 0 { // without parity, only a repaired shard gives the right data
					must(t, s.cfg.Shards.WaitForReadRepair(t.Context(), data[0]))
					s.drives[4].(*nodetest.Drive).SetOffline(true)
					s.drives[5].(*nodetest.Drive).SetOffline(true)
					if got, err = s.exportCiphertext(); err != nil || !bytes.Equal(got, want) {
						t.Errorf("the shard was not repaired: %v", err)
					}
				}
			})
		})
	}
}
