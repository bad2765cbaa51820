package object

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
)

func (s *testStore) corruptBlock(drive, block int) {
	s.t.Helper()
	d := s.drives[drive].(*nodetest.Drive)
	for _, data := range s.listDataIDs(d) {
		if !d.ForgeBlock(node.Shard{Data: data, Index: uint8(drive)}, block) {
			s.t.Fatalf("no block %d on %d", block, drive)
		}
	}
}

func (s *testStore) assertReadableAndRepaired(body []byte) {
	s.t.Helper()
	for n := range 2 {
		got, _, err := s.get(GetRequest{Key: "k", Customer: newCustomerKey(s.t, 7)})
		if err != nil || !bytes.Equal(got, body) {
			s.t.Fatalf("read %d: %d of %d bytes, %v", n, len(got), len(body), err)
		}
		if st := s.cfg.Shards.(*fanout.Fanout).Stats(); st.SlowBytes != 0 {
			s.t.Errorf("%d bytes are still charged to slow readers after all reads finished", st.SlowBytes)
		}
		for _, data := range s.listDataIDs(s.drives[3]) {
			must(s.t, s.cfg.Shards.WaitForReadRepair(s.t.Context(), data))
		}
	}
}

// TestRepairKeepsIntactBlocksOfOtherStripes corrupts at most two of the six blocks in each stripe.
// The object must be readable both before and after the repair.
func TestRepairKeepsIntactBlocksOfOtherStripes(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		body := s.randomBytes(9_000_000)
		s.put("k", body, newCustomerKey(t, 7))
		s.corruptBlock(0, 0)
		s.corruptBlock(1, 0)
		s.corruptBlock(2, 2)
		s.assertReadableAndRepaired(body)
	})
}

// TestRepairWithOfflineDrive corrupts one block in each of two stripes while another drive is
// offline.
func TestRepairWithOfflineDrive(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		body := s.randomBytes(9_000_000)
		s.put("k", body, newCustomerKey(t, 7))
		s.corruptBlock(0, 0)
		s.corruptBlock(1, 2)
		s.drives[5].(*nodetest.Drive).SetOffline(true)
		s.assertReadableAndRepaired(body)
	})
}

// TestHungDriveDoesNotBlockReads covers both normal and suspect data.
func TestHungDriveDoesNotBlockReads(t *testing.T) {
	t.Parallel()
	withFakeClock(t, func(t *testing.T) {
		for _, doubt := range []bool{false, true} {
			s := newStore(t)
			body := s.randomBytes(3_000_000)
			s.put("k", body, newCustomerKey(t, 7))
			if doubt {
				s.MarkSuspect([]id.Data{s.listDataIDs(s.drives[0])[0]})
			}
			release := s.drives[5].(*nodetest.Drive).Hang(nodetest.Read)
			done := make(chan error, 1)
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				r, err := s.Get(ctx, GetRequest{Bucket: "b", Key: "k", Customer: newCustomerKey(t, 7)})
				if err == nil {
					_, err = r.WriteTo(ctx, new(bytes.Buffer))
				}
				done <- err
			}()
			select {
			case err := <-done:
				if err != nil {
					t.Errorf("suspect %v: %v", doubt, err)
				}
			case <-time.After(2 * time.Minute):
				t.Errorf("suspect %v: the read is still waiting for the hung drive", doubt)
			}
			release()
			cancel()
		}
	})
}

// TestVerifyFormUpload verifies an unencrypted object from a browser form, whose part ETags are not
// MD5 digests.
func TestVerifyFormUpload(t *testing.T) {
	s := newStore(t)
	body := s.randomBytes(400_000)
	_, err := s.PutWithTail(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body[:300_000]), Size: 300_000},
		func() ([]byte, error) { return body[300_000:], nil })
	must(t, err)
	var all VerifyStats
	for g := range s.meta.Groups() {
		x, err := s.VerifyObjects(t.Context(), g+1, io.Discard, func(float64) {})
		must(t, err)
		all.Read, all.Damaged, all.Unreadable = all.Read+x.Read, all.Damaged+x.Damaged, all.Unreadable+x.Unreadable
	}
	if all != (VerifyStats{Read: 1}) {
		t.Errorf("stats for an intact object: %+v", all)
	}
}

// TestVerifyLargeSuspectObject checks that a suspect object is not reported as corrupt if it
// matches its MD5.
func TestVerifyLargeSuspectObject(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	body := bytes.Repeat(s.randomBytes(1<<20), 65)
	s.put("k", body, nil)
	s.MarkSuspect([]id.Data{s.listDataIDs(s.drives[0])[0]})
	for g := range s.meta.Groups() {
		x, err := s.VerifyObjects(t.Context(), g+1, io.Discard, func(float64) {})
		must(t, err)
		if x.Damaged > 0 {
			t.Errorf("stats for an intact object: %+v", x)
		}
	}
}
