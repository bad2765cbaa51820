package object

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/seal"
)

// nodeOutage simulates the loss of the node that holds drives 4 and 5 of a test store. Once the
// outage is known, the store places new data on the other four drives with a 2+2 scheme.
type nodeOutage struct {
	*testStore
	knownAt time.Time
}

func newNodeOutage(t *testing.T) *nodeOutage {
	t.Helper()
	o := &nodeOutage{testStore: newStore(t)}
	o.cfg.SchemeFor = func(int64) erasure.Scheme {
		if !o.knownAt.IsZero() && !time.Now().Before(o.knownAt) {
			return erasure.Scheme{K: 2, M: 2}
		}
		return erasure.Scheme{K: 4, M: 2}
	}
	return o
}

func (o *nodeOutage) drive(i int) *nodetest.Drive { return o.drives[i].(*nodetest.Drive) }

// start makes op fail on the node's drives after the given number of successful calls.
func (o *nodeOutage) start(op nodetest.Op, successes int, knownAfter time.Duration) {
	o.knownAt = time.Now().Add(knownAfter)
	for i := 4; i < 6; i++ {
		o.drive(i).Fail(op, kind.New(kind.Unavailable, "the node is unreachable"), successes)
	}
}

// wantData fails the test unless the object has the given contents, and each remaining drive holds
// exactly one shard besides those of older objects.
func (o *nodeOutage) wantData(key string, want []byte, c *seal.CustomerKey, older int) {
	o.t.Helper()
	for i := range 4 {
		if n := len(o.listDataIDs(o.drives[i])); n != older+1 {
			o.t.Errorf("drive %d has %d shards, want %d", i, n, older+1)
		}
	}
	o.drive(0).SetOffline(true) // the data must have parity
	got, _, err := o.get(GetRequest{Key: key, Customer: c})
	must(o.t, err)
	if !bytes.Equal(got, want) {
		o.t.Error("the object has different contents")
	}
}

func TestWriteMovesOffUnreachableNode(t *testing.T) {
	slowtest.Integration(t)
	// Each write calls fail just before it sends its data.
	writes := map[string]func(o *nodeOutage, body []byte, c *seal.CustomerKey, fail func()) (older int){
		"put": func(o *nodeOutage, body []byte, c *seal.CustomerKey, fail func()) int {
			fail()
			o.put("k", body, c)
			return 0
		},
		"copy": func(o *nodeOutage, body []byte, c *seal.CustomerKey, fail func()) int {
			o.put("source", body, c)
			fail()
			_, err := o.Copy(o.t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "source", Customer: c}, Bucket: "b", Key: "k", Customer: c})
			must(o.t, err)
			return 1
		},
		"part": func(o *nodeOutage, body []byte, c *seal.CustomerKey, fail func()) int {
			upload := o.mustCreateUpload("k", c, 0, 0)
			fail()
			parts := []CompletePart{o.mustUploadPart("k", upload, 1, body, c)}
			_, err := o.CompleteUpload(o.t.Context(), CompleteRequest{Bucket: "b", Key: "k", UploadID: upload, Parts: parts, Customer: c})
			must(o.t, err)
			return 0
		},
	}
	faults := []struct {
		name      string
		size      int
		op        nodetest.Op
		successes int
	}{
		{"one stripe", 900 << 10, nodetest.Commit, 0},
		{"first stripe", 3 << 20, nodetest.Write, 0},
		{"later stripe", 3 << 20, nodetest.Write, 1},
		{"commit", 3 << 20, nodetest.Commit, 0},
	}
	for name, write := range writes {
		for i, f := range faults {
			keys := []*seal.CustomerKey{nil, newCustomerKey(t, 1)}
			if testing.Short() {
				keys = keys[i%2:][:1]
			}
			for _, c := range keys {
				t.Run(fmt.Sprintf("%s/%s/encrypted=%t", name, f.name, c != nil), func(t *testing.T) {
					withFakeClock(t, func(t *testing.T) {
						o := newNodeOutage(t)
						body := o.randomBytes(f.size)
						older := write(o, body, c, func() { o.start(f.op, f.successes, 2*time.Second) })
						o.wantData("k", body, c, older)
					})
				})
			}
		}
	}
}

func TestRewriteAvoidsFailedDrivesBeforePlacerKnows(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		o := newNodeOutage(t)
		o.cfg.PlaceAvoiding = func(_ id.Data, _ int64, failed []id.Drive) (erasure.Scheme, []id.Drive, []id.Drive) {
			return erasure.Scheme{K: 2, M: 2}, slices.DeleteFunc(slices.Clone(o.placer.drives), func(d id.Drive) bool { return slices.Contains(failed, d) }), nil
		}
		o.start(nodetest.Commit, 0, time.Hour)
		body := o.randomBytes(900 << 10)
		o.put("k", body, nil)
		o.wantData("k", body, nil, 0)
	})
}

// An unreachable drive may still commit a shard of the first attempt, so that shard must not have
// the name of a shard of the result.
func TestRewrittenDataHasNewID(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		o := newNodeOutage(t)
		during := make(chan []id.Data, 1)
		o.start(nodetest.Commit, 0, time.Second)
		time.AfterFunc(time.Second/2, func() { during <- o.listDataIDs(o.drives[0]) })
		body := o.randomBytes(900 << 10)
		o.put("k", body, nil)
		first, final := <-during, o.listDataIDs(o.drives[0])
		if len(first) == 0 || len(final) != 1 || slices.Contains(first, final[0]) {
			t.Errorf("the data IDs are %v during the outage and %v afterwards", first, final)
		}
	})
}

func TestFailedRewriteLeavesNothing(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		o := newNodeOutage(t)
		o.start(nodetest.Commit, 0, time.Hour)
		body, start := o.randomBytes(900<<10), time.Now()
		_, err := o.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(len(body))})
		wantKind(t, err, kind.Unavailable)
		if took, n := time.Since(start), o.countShards(); took > rewriteWindow || n != 0 {
			t.Errorf("the write failed after %v and left %d shards", took, n)
		}
		_, _, err = o.get(GetRequest{Key: "k"})
		wantKind(t, err, kind.NoSuchKey)
	})
}

// The shards that are rewritten have their own commit deadline.
func TestSlowRewriteIsCommitted(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		o := newNodeOutage(t)
		o.start(nodetest.Write, 1, time.Second)
		for i := range 4 {
			o.drive(i).SetDelay(nodetest.Write, maxCommitDelay/4)
		}
		body := o.randomBytes(8 << 20)
		o.put("k", body, nil)
		o.wantData("k", body, nil, 0)
	})
}

func TestHopelessWriteDoesNotReadWholeBody(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(*nodeOutage)
		want kind.Kind
	}{
		"known outage without a narrower scheme": {func(o *nodeOutage) { clear(o.placer.drives[4:]) }, kind.Unavailable},
		"fewer than k drives": {func(o *nodeOutage) {
			o.start(nodetest.Write, 0, time.Hour)
			o.drive(0).Fail(nodetest.Write, kind.New(kind.Unavailable, "the node is unreachable"), 0)
		}, kind.Unavailable},
		"full drives": {func(o *nodeOutage) {
			o.drive(4).Fail(nodetest.Write, kind.New(kind.Full, "full"), 0)
			o.drive(5).Fail(nodetest.Write, kind.New(kind.Full, "full"), 0)
		}, kind.Full},
	} {
		withFakeClock(t, func(t *testing.T) {
			o := newNodeOutage(t)
			c.harm(o)
			body := bytes.NewReader(make([]byte, 16<<20))
			_, err := o.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: body, Size: body.Size()})
			if !kind.Is(err, c.want) || body.Len() == 0 || o.countShards() != 0 {
				t.Errorf("%s: got %v with %d bytes unread and %d shards left", name, err, body.Len(), o.countShards())
			}
		})
	}
}
