package receivers

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
)

// Writer makes random changes to a set of keys. No other writer may modify those keys.
type Writer struct {
	Client *minio.Core
	Bucket string
	Keys   []string
	Ledger *Ledger
	Gap    time.Duration // mean delay between changes
}

// writeTimeout is the timeout for one change. It is generous because the machine may be busy.
const writeTimeout = time.Minute

// Run writes, overwrites, tags and deletes objects until stop is closed.
func (w *Writer) Run(ctx context.Context, seed uint64, stop <-chan struct{}) error {
	r := rand.New(rand.NewPCG(seed, 5))
	newest := map[string]string{} // newest version ID per key; "" after a deletion
	for n := 1; ; n++ {
		c := Change{Key: w.Keys[r.IntN(len(w.Keys))], Event: Put, Number: n, Started: time.Now()}
		switch kind := r.IntN(10); {
		case newest[c.Key] == "" || kind < 6:
		case kind < 9:
			c.Event, c.Version = Tagged, newest[c.Key]
		default:
			c.Event = Deleted
		}
		w.Ledger.recordStarted(c)
		one, cancel := context.WithTimeout(ctx, writeTimeout)
		err := w.applyChange(one, &c, r.IntN(20<<10))
		cancel()
		if err != nil {
			// Faults are injected only into the receivers, so any error from the server is fatal.
			return fmt.Errorf("change %d of %s: %w", n, c.Key, err)
		}
		if newest[c.Key] = c.Version; c.Event == Deleted {
			newest[c.Key] = ""
		}
		c.Acked = time.Now()
		w.Ledger.recordAcked(c)
		select {
		case <-stop:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Duration(r.Int64N(int64(2 * w.Gap)))):
		}
	}
}

// NumberTag is the name of the object tag that holds the sequence number of the latest change to a
// version.
const NumberTag = "number"

func (c *Change) tags() map[string]string { return map[string]string{NumberTag: fmt.Sprint(c.Number)} }

func (w *Writer) applyChange(ctx context.Context, c *Change, size int) error {
	switch c.Event {
	case Tagged:
		return w.tag(ctx, c)
	case Deleted:
		return w.remove(ctx, c)
	}
	return w.put(ctx, c, size)
}

func (w *Writer) put(ctx context.Context, c *Change, size int) error {
	body := bytes.NewReader(bytes.Repeat([]byte{byte(c.Number)}, size))
	info, err := w.Client.Client.PutObject(ctx, w.Bucket, c.Key, body, int64(size), minio.PutObjectOptions{UserTags: c.tags(), SendContentMd5: true})
	c.Version = info.VersionID
	return err
}

func (w *Writer) tag(ctx context.Context, c *Change) error {
	set, err := tags.NewTags(c.tags(), true)
	if err != nil {
		return err
	}
	return w.Client.PutObjectTagging(ctx, w.Bucket, c.Key, set, minio.PutObjectTaggingOptions{VersionID: c.Version})
}

// remove creates a delete marker.
func (w *Writer) remove(ctx context.Context, c *Change) error {
	all, err := w.Client.RemoveObjectsWithIter(ctx, w.Bucket, slices.Values([]minio.ObjectInfo{{Key: c.Key}}), minio.RemoveObjectsOptions{})
	if err != nil {
		return err
	}
	for one := range all {
		c.Version, err = one.DeleteMarkerVersionID, one.Err
	}
	return err
}
