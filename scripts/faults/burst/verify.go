package burst

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/load"
)

// byteRange is the range [from, to) of an object. If to is -1, it covers the entire object.
type byteRange struct{ from, to int64 }

// apply returns the part of c that lies in the range.
func (r byteRange) apply(c content) content {
	if r.to < 0 {
		return c
	}
	return c.slice(r.from, r.to)
}

// readAndCheck reads a key through the given node and compares the result with the states that the
// key could have had during the read. It returns the matching state. If no state matches, it
// records a violation and returns nil. It also returns nil if the read failed before any data
// arrived.
func (l *Load) readAndCheck(ctx context.Context, body *bytes.Buffer, k *key, front *load.Front, r byteRange) (*object, error) {
	first := k.firstPossibleState()
	opts := minio.GetObjectOptions{ServerSideEncryption: k.kind.customerKey()}
	if r.to >= 0 {
		if err := opts.SetRange(r.from, r.to-1); err != nil {
			return nil, err
		}
	}
	body.Reset()
	answer, _, _, err := front.Core().GetObject(ctx, l.cfg.Bucket, k.name, opts)
	if err == nil {
		_, err = body.ReadFrom(answer)
		answer.Close()
	}
	states := k.statesSince(first)
	status := minio.ToErrorResponse(err).StatusCode
	for _, o := range states {
		switch {
		case o.absent:
			if status == http.StatusNotFound {
				return o, nil
			}
		case status == http.StatusRequestedRangeNotSatisfiable && r.from >= o.content.size():
			return o, nil
		case (err == nil || body.Len() > 0) && l.generator.equal(body.Bytes(), r.apply(o.content), err == nil):
			return o, err
		}
	}
	last := states[len(states)-1]
	switch {
	case status == http.StatusNotFound:
		l.recordViolation(k, "object lost: %s (%d bytes) was not found through %s", k.name, last.content.size(), front.Name)
	case err != nil && body.Len() == 0:
		return nil, err
	default:
		l.recordViolation(k, "content mismatch: %s (%d bytes), stored through %s and read through %s, range %v, %d possible states: %s",
			k.name, last.content.size(), frontName(last.front), front.Name, r, len(states), l.generator.describeMismatch(body.Bytes(), r.apply(last.content), l.keyNameForWrite))
	}
	return nil, err
}

func frontName(f *load.Front) string {
	if f == nil {
		return "none"
	}
	return f.Name
}

// Verify reads objects in full, checks every byte, and returns the number of objects read. Each
// object is read through a different node from the one that stored it. If allObjects is false,
// Verify reads only the objects written since the previous call. No writes may be in progress.
//
// Use Err to retrieve the violations. Verify stops once it has found maxViolations.
func (l *Load) Verify(ctx context.Context, allObjects bool) (int, error) {
	defer func(began time.Time) { l.verifyNanos.Add(int64(time.Since(began))) }(time.Now())
	type task struct {
		c *client
		k *key
	}
	tasks, before := make(chan task), l.objects.Load()
	var readers sync.WaitGroup
	for n := range l.clients {
		r, body := l.newRand(len(l.clients)+n), &bytes.Buffer{}
		readers.Go(func() {
			for t := range tasks {
				if l.violationCount.Load() < maxViolations {
					l.verifyKey(ctx, r, body, t.c, t.k)
				}
			}
		})
	}
	for _, c := range l.clients {
		for _, k := range c.allKeys() {
			if _, wrong := k.status(); !wrong && (allObjects || k.needsVerification()) {
				tasks <- task{c, k}
			}
		}
	}
	close(tasks)
	readers.Wait()
	return int(l.objects.Load() - before), ctx.Err()
}

func (l *Load) verifyKey(ctx context.Context, r *rand.Rand, body *bytes.Buffer, c *client, k *key) {
	var found *object
	err := l.retry(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		states := k.statesSince(k.firstPossibleState())
		others := l.cfg.Fronts.HealthyExcept(states[len(states)-1].front)
		if len(others) == 0 {
			return errNoOtherNode
		}
		found, err = l.readAndCheck(ctx, body, k, others[r.IntN(len(others))], byteRange{to: -1})
		return err
	})
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		l.recordViolation(k, "cannot read %s: %v", k.name, err)
	}
	if found == nil {
		return // the violation has been recorded
	}
	if !found.absent {
		l.objects.Add(1)
		l.bytes.Add(found.content.size())
	}
	k.setVerified(found)
	if retired, _ := k.status(); retired {
		// The key is no longer used, so delete its object to free space. A failure is harmless.
		_ = l.cfg.Fronts.Next().Core().RemoveObject(ctx, l.cfg.Bucket, k.name, minio.RemoveObjectOptions{})
		c.dropKey(k)
	}
}

var errNoOtherNode = errors.New("burst: no other node is healthy")
