package repair

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
)

// corruptSilently overwrites all shards on the given drives with different data and matching
// checksums.
func (e *testEnv) corruptSilently(drives ...int) {
	e.t.Helper()
	for _, n := range drives {
		for _, s := range e.shards(e.drives[n]) {
			for block := range 8 {
				e.drives[n].ForgeBlock(s, block)
			}
		}
	}
}

func (e *testEnv) enableDeepScrub() {
	e.repair.cfg.MarkSuspect = func(data id.Data) { e.engine.MarkSuspect([]id.Data{data}) }
	e.repair.cfg.ReadObjects = func(ctx context.Context, group uint32, sink io.Writer, report func(float64)) (ObjectCounts, error) {
		x, err := e.engine.VerifyObjects(ctx, group, sink, report)
		return ObjectCounts{Read: x.Read, Damaged: x.Damaged, Closed: x.KeyUnavailable, Unread: x.Unreadable}, err
	}
}

// With two of six shards corrupt, exactly k are intact, so a vote cannot identify the corrupt ones.
func TestDeepScrubIdentifiesCorruptShardsByChecksum(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	w.corruptSilently(1, 4)
	w.repair.scrub(t.Context(), false)
	if n := w.repair.Stats().Undecided; n != shardedObjects {
		t.Fatalf("%d data IDs are undecided, want %d", n, shardedObjects)
	}
	w.repair.scrub(t.Context(), true)
	if st := w.repair.Stats(); st.Undecided != 0 || st.Objects != (ObjectCounts{Read: int64(len(w.bodies))}) {
		t.Errorf("%d data IDs are undecided, of objects %+v", st.Undecided, st.Objects)
	}
	w.checkShardsMatchRecords()
	w.readAll()
	w.drives[0].SetOffline(true)
	w.drives[5].SetOffline(true)
	w.readAll() // requires the rebuilt shards
}

// A read of corrupt data must fail before the last byte, and the client's retry must return the
// correct data.
func TestCorruptReadFailsBeforeCompletion(t *testing.T) {
	// In real time, the check after a failed read can skip a corrupt shard that seems slow.
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.corruptSilently(1, 4)
		for key, body := range w.bodies {
			for attempt := 1; ; attempt++ {
				r, err := w.engine.Get(t.Context(), object.GetRequest{Bucket: "b", Key: key})
				must(t, err)
				var out bytes.Buffer
				_, err = r.WriteTo(t.Context(), &out)
				r.Close()
				if err == nil && !bytes.Equal(out.Bytes(), body) {
					t.Fatalf("%s: read completed with corrupt data", key)
				}
				if err == nil {
					break
				}
				if attempt == 2 || out.Len() == len(body) {
					t.Fatalf("%s: attempt %d: %d of %d bytes, %v", key, attempt, out.Len(), len(body), err)
				}
			}
		}
	})
}

// Three of six shards are corrupt.
func TestDeepScrubReportsLostObjects(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	w.corruptSilently(0, 2, 3)
	w.repair.scrub(t.Context(), true)
	if st := w.repair.Stats(); st.Undecided != shardedObjects || st.Objects.Damaged != shardedObjects || st.Objects.Read != int64(len(w.bodies))-shardedObjects {
		t.Errorf("%d data IDs are undecided, of objects %+v", st.Undecided, st.Objects)
	}
}

// A read with the customer key identifies the corrupt shards and triggers their rebuild. It never
// returns unauthenticated data.
func TestSSECReadRepairsCorruptShards(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	raw := bytes.Repeat([]byte{7}, 32)
	sum := md5.Sum(raw)
	key, err := seal.ParseCustomerKey("AES256", base64.StdEncoding.EncodeToString(raw), base64.StdEncoding.EncodeToString(sum[:]))
	must(t, err)
	body := make([]byte, 5_000_000) // several stripes
	rand.NewChaCha8([32]byte{5}).Read(body)
	_, err = w.engine.Put(t.Context(), object.PutRequest{Bucket: "b", Key: "sealed", Body: bytes.NewReader(body), Size: int64(len(body)), Customer: key})
	must(t, err)
	w.corruptSilently(1, 4) // These may be parity shards, which readers check only if the data is marked as suspect.
	w.repair.scrub(t.Context(), false)
	read := func(first, last int64) {
		t.Helper()
		r, err := w.engine.Get(t.Context(), object.GetRequest{Bucket: "b", Key: "sealed", Customer: key, Range: &object.Range{First: first, Last: last}})
		must(t, err)
		defer r.Close()
		var out bytes.Buffer
		if _, err := r.WriteTo(t.Context(), &out); err != nil || !bytes.Equal(out.Bytes(), body[first:last+1]) {
			t.Fatalf("bytes %d to %d: %d of them, %v", first, last, out.Len(), err)
		}
	}
	read(0, int64(len(body))-1)
	read(1_000_000, 3_999_999)
	for _, s := range w.shards(w.drives[0]) {
		must(t, w.repair.cfg.Shards.(interface {
			WaitForReadRepair(context.Context, id.Data) error
		}).WaitForReadRepair(t.Context(), s.Data))
	}
	w.repair.scrub(t.Context(), true)
	if st := w.repair.Stats(); st.Undecided != 0 || st.Objects.Closed != 1 {
		t.Errorf("%d data IDs are undecided, of objects %+v", st.Undecided, st.Objects)
	}
	w.corruptSilently(0, 1, 2)
	r, err := w.engine.Get(t.Context(), object.GetRequest{Bucket: "b", Key: "sealed", Customer: key})
	must(t, err)
	var out bytes.Buffer
	if _, err := r.WriteTo(t.Context(), &out); !kind.Is(err, kind.Corrupt) || !bytes.HasPrefix(body, out.Bytes()) {
		t.Errorf("three corrupt shards: read %d bytes, err = %v", out.Len(), err)
	}
}

// Three of six shards are corrupt, and two drives go offline while the objects are being read.
func TestInconsistentDataStaysReported(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	read := w.repair.cfg.ReadObjects
	w.repair.cfg.ReadObjects = func(ctx context.Context, group uint32, sink io.Writer, report func(float64)) (ObjectCounts, error) {
		defer w.drives[4].SetOffline(true)
		defer w.drives[5].SetOffline(true)
		return read(ctx, group, sink, report)
	}
	w.corruptSilently(0, 2, 3)
	w.repair.scrub(t.Context(), true)
	if st := w.repair.Stats(); st.Undecided == 0 && st.Scrubs > 0 {
		t.Errorf("scrub completed without undecided data: objects %+v, %d shards unread", st.Objects, st.Unread)
	}
}

// Requesting a scrub has no effect while an equivalent one is running.
func TestScrubRequestIsIgnoredWhileRunning(t *testing.T) {
	w := newTestEnv(t, 6)
	begun, goOn := make(chan struct{}, 100), make(chan struct{})
	w.repair.cfg.ScrubDrive = func(context.Context, id.Drive) error {
		begun <- struct{}{}
		<-goOn
		return nil
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); w.repair.scrubLoop(ctx) }()
	w.repair.Scrub(false)
	<-begun
	w.repair.Scrub(false)
	if w.repair.scrubber.requested || len(w.repair.scrubber.wake) > 0 {
		t.Error("a second scrub was scheduled")
	}
	close(goOn)
	cancel()
	<-ended
}

// A deep scrub reads the shards and then the objects. Both phases must respect the rate limit.
func TestDeepScrubRespectsRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.put("large", make([]byte, 30<<20))
		w.enableDeepScrub()
		w.repair.cfg.scrubBytesPerSecond = 1 << 20
		took := func(deep bool) time.Duration {
			begun := time.Now()
			w.repair.scrub(t.Context(), deep)
			return time.Since(begun)
		}
		shards, all := took(false), took(true)
		if least := 4 * time.Second; all-shards < least || all-shards > 2*least {
			t.Errorf("reading 30 MiB of objects from six drives at 1 MiB/s took %s, plus %s for the shards", all-shards, shards)
		}
	})
}
