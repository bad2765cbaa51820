package object

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/node/nodetest"
)

func (s *store) forge(drive, block int) {
	s.t.Helper()
	d := s.drives[drive].(*nodetest.Drive)
	for _, data := range s.listed(d) {
		if !d.Forge(node.Shard{Data: data, Index: uint8(drive)}, block) {
			s.t.Fatalf("no block %d on %d", block, drive)
		}
	}
}

func (s *store) healed(body []byte) {
	s.t.Helper()
	for n := range 2 {
		got, _, err := s.get(GetRequest{Key: "k", Customer: customer(s.t, 7)})
		if err != nil || !bytes.Equal(got, body) {
			s.t.Fatalf("read %d: %d of %d bytes, %v", n, len(got), len(body), err)
		}
		if st := s.cfg.Shards.(*fanout.Fanout).Stats(); st.SlowBytes != 0 {
			s.t.Errorf("%d bytes are still charged to slow readers after all reads finished", st.SlowBytes)
		}
		for _, data := range s.listed(s.drives[3]) {
			must(s.t, s.cfg.Shards.Mended(s.t.Context(), data))
		}
	}
}

// TestRepairKeepsIntactBlocksOfOtherStripes corrupts at most two of the six blocks in each stripe.
// The object must be readable both before and after the repair.
func TestMendKeepsRightBlocksOfOtherStripes(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newStore(t)
		body := s.bytes(9_000_000)
		s.put("k", body, customer(t, 7))
		s.forge(0, 0)
		s.forge(1, 0)
		s.forge(2, 2)
		s.healed(body)
	})
}

// TestRepairWithOfflineDrive corrupts one block in each of two stripes while another drive is
// offline.
func TestMendWithADriveAway(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newStore(t)
		body := s.bytes(9_000_000)
		s.put("k", body, customer(t, 7))
		s.forge(0, 0)
		s.forge(1, 2)
		s.drives[5].(*nodetest.Drive).SetOut(true)
		s.healed(body)
	})
}

// TestHungDriveDoesNotBlockReads covers both normal and suspect data.
func TestHungDriveHoldsUpNoReader(t *testing.T) {
	t.Parallel()
	inFakeTime(t, func(t *testing.T) {
		for _, doubt := range []bool{false, true} {
			s := newStore(t)
			body := s.bytes(3_000_000)
			s.put("k", body, customer(t, 7))
			if doubt {
				s.Doubt([]id.Data{s.listed(s.drives[0])[0]})
			}
			release := s.drives[5].(*nodetest.Drive).Hang(nodetest.Read)
			done := make(chan error, 1)
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				r, err := s.Get(ctx, GetRequest{Bucket: "b", Key: "k", Customer: customer(t, 7)})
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
func TestExamineOfAForm(t *testing.T) {
	s := newStore(t)
	body := s.bytes(400_000)
	_, err := s.PutWithTail(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body[:300_000]), Size: 300_000},
		func() ([]byte, error) { return body[300_000:], nil })
	must(t, err)
	var all Examined
	for g := range s.meta.Groups() {
		x, err := s.Examine(t.Context(), g+1, io.Discard, func(float64) {})
		must(t, err)
		all.Read, all.Damaged, all.Unread = all.Read+x.Read, all.Damaged+x.Damaged, all.Unread+x.Unread
	}
	if all != (Examined{Read: 1}) {
		t.Errorf("stats for an intact object: %+v", all)
	}
}

// TestVerifyLargeSuspectObject checks that a suspect object is not reported as corrupt if it
// matches its MD5.
func TestExamineOfALargeObjectInDoubt(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	body := bytes.Repeat(s.bytes(1<<20), 65)
	s.put("k", body, nil)
	s.Doubt([]id.Data{s.listed(s.drives[0])[0]})
	for g := range s.meta.Groups() {
		x, err := s.Examine(t.Context(), g+1, io.Discard, func(float64) {})
		must(t, err)
		if x.Damaged > 0 {
			t.Errorf("stats for an intact object: %+v", x)
		}
	}
}
