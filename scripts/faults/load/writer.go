package load

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

const (
	// hotKeys is the number of keys that a writer repeatedly overwrites and deletes. onceKeys is
	// the maximum number of additional keys that it writes only once.
	hotKeys, onceKeys = 40, 400
	partBytes         = 5 << 20
)

// A writer performs one operation at a time on its own set of keys.
type writer struct {
	l            *Load
	prefix       string
	rand         *rand.Rand
	targetFaulty bool // sends its requests to the faulty node
	versions     [hotKeys]int
	once         int
	stop         atomic.Bool
}

func newWriter(l *Load, index int, targetFaulty bool) *writer {
	return &writer{l: l, prefix: fmt.Sprintf("w%d/", index), rand: rand.New(rand.NewPCG(l.cfg.Seed, uint64(index)+1)), targetFaulty: targetFaulty}
}

// step performs one operation and then sleeps for about Config.Gap.
func (w *writer) step(ctx context.Context) {
	var pinned *Front
	if w.targetFaulty {
		if pinned = w.l.fronts.firstFaulty(); pinned == nil {
			sleep(ctx, 50*time.Millisecond) // no node is faulty
			return
		}
	}
	w.runOperation(ctx, pinned)
	if w.l.cfg.Gap > 0 {
		sleep(ctx, w.l.cfg.Gap/2+time.Duration(w.rand.Int64N(int64(w.l.cfg.Gap))))
	}
}

func (w *writer) runOperation(ctx context.Context, pinned *Front) {
	n := w.rand.IntN(100)
	if w.l.readOnly.Load() {
		n = []int{0, 90}[n/90] // a get, or occasionally a listing
	}
	switch {
	case n < 34:
		w.get(ctx, pinned)
	case n < 68:
		slot := w.rand.IntN(hotKeys)
		w.put(ctx, pinned, w.hotKey(slot), slot, w.randomBody(), "")
	case n < 74:
		w.putNewKey(ctx, pinned)
	case n < 80:
		w.putWithFalseCondition(ctx, pinned)
	case n < 88:
		w.remove(ctx, pinned)
	case n < 92:
		w.list(ctx, pinned)
	case n < 92+(w.l.cfg.LargePercent+1)/2:
		w.putMultipart(ctx, pinned)
	default:
		w.get(ctx, pinned)
	}
}

// hotKey returns the name of the frequently written key in the given slot. The slot gets a new name
// when its key is retired.
func (w *writer) hotKey(slot int) string {
	return fmt.Sprintf("%s%c/k%02d.%d", w.prefix, 'a'+slot%3, slot, w.versions[slot])
}

// randomBody returns a random object body. Most bodies are small, or even small enough to be stored
// inline. Some span several stripes.
func (w *writer) randomBody() []byte {
	r := w.rand
	size := r.IntN(6 << 10)
	switch n := r.IntN(100); {
	case n < w.l.cfg.LargePercent:
		size = 1<<20 + r.IntN(9<<20)
	case n < 30:
		size = r.IntN(200 << 10)
	case n < 40:
		size = 8<<10 - 20 + r.IntN(40) // around the inline size limit
	}
	return w.randomBytes(size)
}

func (w *writer) randomBytes(n int) []byte {
	var seed [32]byte
	for i := range seed {
		seed[i] = byte(w.rand.Uint32())
	}
	b := make([]byte, n)
	_, _ = rand.NewChaCha8(seed).Read(b)
	return b
}

// randomEncryption returns the SSE-C key half of the time, and nil otherwise.
func (w *writer) randomEncryption() encrypt.ServerSide {
	if w.rand.IntN(2) == 0 {
		return nil
	}
	return w.l.ledger.key
}

// put writes an object. condition is "" for an unconditional write, "absent" for If-None-Match: *,
// or "never" for an If-Match header that never matches. slot is the index of the hot key, or -1 for
// any other key.
func (w *writer) put(ctx context.Context, pinned *Front, key string, slot int, body []byte, condition string) outcome {
	sse := w.randomEncryption()
	out := w.l.runWithRetry(ctx, "put", w.rand, pinned, func(ctx context.Context, c *minio.Core) error {
		opts := minio.PutObjectOptions{ServerSideEncryption: sse, DisableMultipart: true}
		switch condition {
		case "absent":
			opts.SetMatchETagExcept("*")
		case "never":
			opts.SetMatchETag("00000000000000000000000000000000")
		}
		_, err := c.Client.PutObject(ctx, w.l.cfg.Bucket, key, bytes.NewReader(body), int64(len(body)), opts)
		return err
	})
	w.recordWrite(key, slot, hashContent(body), sse != nil, out)
	if condition == "" {
		w.checkNotRejected("put "+key, out)
	}
	return out
}

// checkNotRejected records a violation if a valid request was rejected. The rejection is ignored if
// an earlier attempt had an unknown outcome, because that attempt may have caused it.
func (w *writer) checkNotRejected(op string, out outcome) {
	if out.result == rejected && !out.mayStillApply {
		w.l.ledger.recordViolation("valid request was rejected: %s: %v", op, out.err)
	}
}

// recordWrite records the outcome of a write in the ledger. If a hot key can no longer be written
// as a result, recordWrite assigns a new key name to its slot.
func (w *writer) recordWrite(key string, slot int, s state, encrypted bool, out outcome) {
	if !w.l.ledger.recordWrite(key, s, encrypted, out) && slot >= 0 {
		w.versions[slot]++
	}
}

// putNewKey creates a new key with an If-None-Match condition. The write must succeed.
func (w *writer) putNewKey(ctx context.Context, pinned *Front) {
	if w.once == onceKeys {
		w.get(ctx, pinned)
		return
	}
	w.once++
	key := fmt.Sprintf("%sonce/%05d", w.prefix, w.once)
	out := w.put(ctx, pinned, key, -1, w.randomBody(), "absent")
	if out.result == rejected && !out.mayStillApply {
		w.l.ledger.recordViolation("conditional write of %s was rejected (%v), but the key never existed", key, out.err)
	}
}

// putWithFalseCondition sends a conditional write that must be rejected.
func (w *writer) putWithFalseCondition(ctx context.Context, pinned *Front) {
	slot := w.rand.IntN(hotKeys)
	key, condition := w.hotKey(slot), "never"
	if s, _ := w.l.ledger.expectedState(key); s != absent && w.rand.IntN(2) == 0 {
		condition = "absent"
	}
	if out := w.put(ctx, pinned, key, slot, w.randomBody(), condition); out.result == succeeded {
		w.l.ledger.recordViolation("conditional write of %s succeeded although its condition (%s) was false", key, condition)
	}
}

func (w *writer) remove(ctx context.Context, pinned *Front) {
	slot := w.rand.IntN(hotKeys)
	key := w.hotKey(slot)
	out := w.l.runWithRetry(ctx, "delete", w.rand, pinned, func(ctx context.Context, c *minio.Core) error {
		return c.Client.RemoveObject(ctx, w.l.cfg.Bucket, key, minio.RemoveObjectOptions{})
	})
	w.recordWrite(key, slot, absent, false, out)
	w.checkNotRejected("delete "+key, out)
}

// get reads one of the writer's keys and checks it against the ledger. No other writer modifies the
// key.
func (w *writer) get(ctx context.Context, pinned *Front) {
	key := w.hotKey(w.rand.IntN(hotKeys))
	if w.once > 0 && w.rand.IntN(4) == 0 {
		key = fmt.Sprintf("%sonce/%05d", w.prefix, 1+w.rand.IntN(w.once))
	}
	var got state
	out := w.l.runWithRetry(ctx, "get", w.rand, pinned, func(ctx context.Context, c *minio.Core) (err error) {
		got, err = w.l.ledger.readState(ctx, c, key)
		return err
	})
	w.checkNotRejected("get "+key, out)
	if out.result == succeeded {
		w.l.ledger.checkRead("under load", key, got)
	}
}

// list lists the writer's keys and checks the result against the ledger.
func (w *writer) list(ctx context.Context, pinned *Front) {
	known := w.l.ledger.summarizeKeys(func(key string) bool { return strings.HasPrefix(key, w.prefix) })
	var listed map[string]bool
	out := w.l.runWithRetry(ctx, "list", w.rand, pinned, func(ctx context.Context, c *minio.Core) (err error) {
		listed, err = w.l.ledger.listKeys(ctx, c, w.prefix)
		return err
	})
	w.checkNotRejected("list "+w.prefix, out)
	if out.result == succeeded {
		w.l.ledger.checkListing("under load", known, listed)
	}
}

// putMultipart uploads an object in two parts, sending each request to the next node.
func (w *writer) putMultipart(ctx context.Context, pinned *Front) {
	slot := w.rand.IntN(hotKeys)
	key, body, sse := w.hotKey(slot), w.randomBytes(partBytes+1+w.rand.IntN(1<<20)), w.randomEncryption()
	l, opts := w.l, minio.PutObjectOptions{ServerSideEncryption: sse}
	call := func(op string, f func(context.Context, *minio.Core) error) outcome {
		out := l.runWithRetry(ctx, op, w.rand, pinned, f)
		w.checkNotRejected(op+" "+key, out)
		return out
	}
	var upload string
	if call("create upload", func(ctx context.Context, c *minio.Core) (err error) {
		upload, err = c.NewMultipartUpload(ctx, l.cfg.Bucket, key, opts)
		return err
	}).result != succeeded {
		return
	}
	parts := make([]minio.CompletePart, 2)
	for i := range parts {
		piece := body[i*partBytes : min((i+1)*partBytes, len(body))]
		if call("put part", func(ctx context.Context, c *minio.Core) error {
			p, err := c.PutObjectPart(ctx, l.cfg.Bucket, key, upload, i+1, io.NopCloser(bytes.NewReader(piece)), int64(len(piece)), minio.PutObjectPartOptions{SSE: sse})
			parts[i] = minio.CompletePart{PartNumber: i + 1, ETag: p.ETag}
			return err
		}).result != succeeded {
			return // abandon the upload, as real clients do
		}
	}
	out := call("complete", func(ctx context.Context, c *minio.Core) error {
		_, err := c.CompleteMultipartUpload(ctx, l.cfg.Bucket, key, upload, parts, opts)
		return err
	})
	w.recordWrite(key, slot, hashContent(body), sse != nil, out)
}
