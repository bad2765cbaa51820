package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"holdfast/exchange/client"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
)

const (
	// maxSyncFetchSize is the maximum size in bytes of an object that is copied while the reading
	// client waits. A larger object is streamed from the source to the client, and copied in the
	// background.
	maxSyncFetchSize = 8 << 20
	// fetchWorkers is the number of goroutines that copy objects in the background after clients
	// have read them.
	fetchWorkers = 4
	// sourceCacheTTL is how long the address and credentials of a source are cached.
	sourceCacheTTL = 10 * time.Second
)

// fetcher copies an object's data on demand if a client reads the object before the data has been
// imported.
type fetcher struct {
	queue chan fetchRequest

	mu          sync.Mutex
	sourceCache map[string]*cachedSource
	running     map[id.Version]chan struct{} // closed when the copy finishes
}

type fetchRequest struct {
	from *remote
	v    *object.RemoteVersion
	key  *seal.CustomerKey // a private copy of the SSE-C key, or nil
}

type cachedSource struct {
	*remote
	expires time.Time
}

func newFetcher() fetcher {
	return fetcher{queue: make(chan fetchRequest), sourceCache: map[string]*cachedSource{}, running: map[id.Version]chan struct{}{}}
}

// RunFetchWorkers copies large objects from their source in the background when clients read them.
// It runs on every node that serves clients, and returns when ctx is done.
func (i *Importer) RunFetchWorkers(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for range fetchWorkers {
		all.Go(func() {
			for {
				select {
				case f := <-i.queue:
					if err := i.fetchData(ctx, f.from, f.v, f.key); err != nil && ctx.Err() == nil {
						i.cfg.Logger.Warn("cannot copy object from import source; will retry on the next read", "source", f.from.name, "bucket", f.v.Bucket, "error", err)
					}
					f.key.Zero()
				case <-ctx.Done():
					return
				}
			}
		})
	}
}

// Fetch implements object.Origins.
func (i *Importer) Fetch(ctx context.Context, v *object.RemoteVersion, customerKey *seal.CustomerKey, wholeObject bool) (*object.RemoteObject, error) {
	from, err := i.cachedRemote(ctx, v.Origin.Source)
	if kind.Is(err, kind.NotFound) {
		return nil, kind.New(kind.NoSuchKey, "The object data is unavailable because it was not copied from source %q before the import ended.", v.Origin.Source)
	}
	if err != nil {
		return nil, err
	}
	if from.drives != nil {
		return i.fetchFromDrives(ctx, from, v, customerKey, wholeObject)
	}
	if wholeObject || v.Size <= maxSyncFetchSize {
		return nil, i.toClientError(i.fetchData(ctx, from, v, customerKey), from, customerKey)
	}
	at := sourceVersion(v)
	at.customer = customerKey
	h, err := from.s3.headObject(ctx, v.Bucket, at)
	if err != nil {
		return nil, i.toClientError(err, from, customerKey)
	}
	if err := i.fetchInBackground(from, v, customerKey); err != nil {
		return nil, err
	}
	a := parseAttributes(h)
	return &object.RemoteObject{Headers: a.Headers, Metadata: a.Metadata, StorageClass: a.StorageClass, Checksum: parseChecksum(h),
		Read: func(ctx context.Context, off, n int64, w io.Writer) error {
			return i.toClientError(from.s3.readRange(ctx, v.Bucket, at, off, n, w), from, customerKey)
		}}, nil
}

// fetchInBackground starts to copy the data of a version, if a worker is idle.
func (i *Importer) fetchInBackground(from *remote, v *object.RemoteVersion, customerKey *seal.CustomerKey) (err error) {
	f := fetchRequest{from: from, v: v}
	if customerKey != nil {
		if f.key, err = customerKey.Clone(); err != nil {
			return err
		}
	}
	select {
	case i.queue <- f:
	default: // all workers are busy; try again on the next read
		f.key.Zero()
	}
	return nil
}

// fetchData copies the missing data of a version from the source. If another goroutine is already
// copying the data, fetchData first waits for that goroutine to finish.
func (i *Importer) fetchData(ctx context.Context, src *remote, v *object.RemoteVersion, customerKey *seal.CustomerKey) error {
	for {
		i.mu.Lock()
		other := i.running[v.ID]
		if other == nil {
			i.running[v.ID] = make(chan struct{})
		}
		i.mu.Unlock()
		if other == nil {
			break
		}
		select {
		case <-other:
		case <-ctx.Done():
			return ctx.Err()
		}
		if left, err := i.cfg.Engine.LookupRemoteVersion(ctx, v.Bucket, v.Key, v.ID); err != nil || left == nil {
			return err
		}
	}
	defer func() {
		i.mu.Lock()
		close(i.running[v.ID])
		delete(i.running, v.ID)
		i.mu.Unlock()
	}()
	at := sourceVersion(v)
	at.customer = customerKey
	a, done, err := src.openVersion(ctx, v.Bucket, at)
	if err != nil {
		return err
	}
	defer done()
	a.Bucket = v.Bucket
	if err = i.cfg.Engine.FillData(ctx, a); kind.Is(err, kind.Conflict) { // another node copied it first
		err = nil
	}
	return err
}

// toClientError converts an error from a source to the error that is returned to the S3 client.
func (i *Importer) toClientError(err error, src *remote, customerKey *seal.CustomerKey) error {
	var s3Err *client.Error
	switch {
	case errors.Is(err, client.ErrUnavailable):
		return kind.Wrap(kind.Unavailable, err, "cannot read object data that has not been imported yet: source %q is unavailable", src.name)
	case errors.Is(err, errSourceChanged):
		return kind.Wrap(kind.NoSuchKey, err, "object data no longer exists at import source %q", src.name)
	case errors.As(err, &s3Err) && customerKey != nil:
		return seal.ErrWrongKey()
	case errors.As(err, &s3Err):
		return kind.Wrap(kind.Unavailable, err, "cannot read object data that has not been imported yet: source %q rejected the request", src.name)
	}
	return err
}

// cachedRemote returns a connection to the named source. Connections are cached for sourceCacheTTL.
func (i *Importer) cachedRemote(ctx context.Context, name string) (*remote, error) {
	i.mu.Lock()
	k := i.sourceCache[name]
	fresh := k != nil && time.Now().Before(k.expires)
	if k != nil && !fresh && k.drives != nil { // opening drives can be slow, so other callers do not wait
		k.expires = time.Now().Add(sourceCacheTTL)
	}
	i.mu.Unlock()
	if fresh {
		return k.remote, nil
	}
	r, err := i.connect(ctx, name)
	if err != nil {
		return nil, err
	}
	i.mu.Lock()
	i.sourceCache[name] = &cachedSource{r, time.Now().Add(sourceCacheTTL)}
	i.mu.Unlock()
	if k != nil {
		k.Close()
	}
	return r, nil
}

// readRange copies n bytes of a version to w, starting at offset off.
func (r *s3Source) readRange(ctx context.Context, bucket string, v *version, off, n int64, w io.Writer) error {
	if n == 0 {
		return nil
	}
	h, err := r.requestHeaders(v)
	if err != nil {
		return err
	}
	h.Set("Range", fmt.Sprintf("bytes=%d-%d", off, off+n-1))
	res, err := r.Do(ctx, http.MethodGet, bucket, v.Key, url.Values{"versionId": {v.Name}}, h, nil)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusPartialContent && off > 0 {
		return errors.New("the source does not support range requests")
	}
	if got, err := io.CopyN(w, res.Body, n); err != nil {
		return fmt.Errorf("%w: received %d of %d bytes: %w", client.ErrUnavailable, got, n, err)
	}
	return nil
}
