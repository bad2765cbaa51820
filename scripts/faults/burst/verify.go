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
type span struct{ from, to int64 }

// apply returns the part of c that lies in the range.
func (s span) of(c content) content {
	if s.to < 0 {
		return c
	}
	return c.slice(s.from, s.to)
}

// readAndCheck reads a key through a node and returns the matching state among those that were
// possible during the read. It returns nil if the read failed without data, or if no state matches,
// in which case it records a violation.
func (l *Load) read(ctx context.Context, body *bytes.Buffer, k *key, front *load.Front, r span) (*object, error) {
	first := k.now()
	opts := minio.GetObjectOptions{ServerSideEncryption: k.kind.customer()}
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
	states := k.since(first)
	status := minio.ToErrorResponse(err).StatusCode
	for _, o := range states {
		switch {
		case o.absent:
			if status == http.StatusNotFound {
				return o, nil
			}
		case status == http.StatusRequestedRangeNotSatisfiable && r.from >= o.content.size():
			return o, nil
		case (err == nil || body.Len() > 0) && l.generator.equal(body.Bytes(), r.of(o.content), err == nil):
			return o, err
		}
	}
	last := states[len(states)-1]
	switch {
	case status == http.StatusNotFound:
		l.violate(k, "LOST: %s (%d bytes) was not found through %s", k.name, last.content.size(), front.Name)
	case err != nil && body.Len() == 0:
		return nil, err
	default:
		l.violate(k, "WRONG BYTES: %s (%d bytes), stored through %s and read through %s, range %v, %d possible states: %s",
			k.name, last.content.size(), nameOf(last.through), front.Name, r, len(states), l.generator.difference(body.Bytes(), r.of(last.content), l.owner))
	}
	return nil, err
}

func nameOf(f *load.Front) string {
	if f == nil {
		return "none"
	}
	return f.Name
}

// Verify reads complete objects and compares every byte, using a different node from the one that
// stored each object. No writes may be in progress. Unless all is set, it reads only the objects
// written since the previous call. It returns the number of objects read. Violations are reported
// by Err, and Verify stops reading after maxViolations of them.
func (l *Load) Verify(ctx context.Context, all bool) (int, error) {
	defer func(began time.Time) { l.verifying.Add(int64(time.Since(began))) }(time.Now())
	type task struct {
		c *client
		k *key
	}
	tasks, before := make(chan task), l.objects.Load()
	var readers sync.WaitGroup
	for n := range l.clients {
		r, body := l.chance(len(l.clients)+n), &bytes.Buffer{}
		readers.Go(func() {
			for t := range tasks {
				if l.lost.Load() < maxWrong {
					l.verifyKey(ctx, r, body, t.c, t.k)
				}
			}
		})
	}
	for _, c := range l.clients {
		for _, k := range c.all() {
			if _, wrong := k.closed(); !wrong && (all || k.unchecked()) {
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
		states := k.since(k.now())
		others := l.cfg.Fronts.Others(states[len(states)-1].through)
		if len(others) == 0 {
			return errAlone
		}
		found, err = l.read(ctx, body, k, others[r.IntN(len(others))], span{to: -1})
		return err
	})
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		l.violate(k, "UNREADABLE: %s: %v", k.name, err)
	}
	if found == nil {
		return // the violation has been recorded
	}
	if !found.absent {
		l.objects.Add(1)
		l.bytes.Add(found.content.size())
	}
	k.settle(found)
	if retired, _ := k.closed(); retired {
		// The object of a retired key only wastes space. Failing to delete it is harmless.
		_ = l.cfg.Fronts.Next().Core().RemoveObject(ctx, l.cfg.Bucket, k.name, minio.RemoveObjectOptions{})
		c.forget(k)
	}
}

var errAlone = errors.New("burst: no other node is healthy")
