package rescue

import (
	"context"
	"crypto/md5" //nolint:gosec // Content-MD5 is one by definition
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path"
	"path/filepath"
	"sync"
	"time"

	"holdfast/exchange/client"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

const (
	// A request to an unavailable store is attempted up to maxAttempts times. The delay starts at
	// initialBackoff and doubles after each attempt.
	maxAttempts    = 7
	initialBackoff = 500 * time.Millisecond
	maxBackoff     = initialBackoff << (maxAttempts - 1)
	// maxKeyLen is the maximum length of an S3 key, in bytes.
	maxKeyLen = 1024
)

// Store is a Target that uploads versions to another S3 store. It preserves the order of each key's
// versions, but not their IDs or modification times. Only SSE-C versions that are sent without their
// key keep their IDs.
type Store struct {
	client  *client.Client
	region  string
	bucket  string // if empty, each source bucket maps to a bucket of the same name
	prefix  string
	suffix  string // of the bucket names, if the versions belong to another history
	scratch string // directory for spooled parts
	sent    sentKeys

	probe      sync.Once
	ciphertext string // the store's response to ciphertext.Query; empty unless it is a Holdfast cluster
	probeErr   error

	mu      sync.Mutex
	buckets map[string]*targetBucket
}

// targetBucket caches the properties of a bucket in the target store.
type targetBucket struct {
	once       sync.Once
	err        error
	versioned  bool
	objectLock bool
	created    bool // created by this run, so it has no objects from other writers
}

// NewStore returns a Store that uploads with the given client. If bucket is empty, each version is
// uploaded to a bucket that has the name of its source bucket and is created if necessary. If
// bucket is not empty, all versions are uploaded to that bucket, and prefix and the source bucket's
// name are prepended to each key. The Store uses scratchDir to record the keys that it has sent.
func NewStore(c *client.Client, region, bucket, prefix, scratchDir string) *Store {
	return &Store{client: c, region: region, bucket: bucket, prefix: prefix, scratch: scratchDir, sent: sentKeys{dir: scratchDir}, buckets: map[string]*targetBucket{}}
}

// openHistory implements historyTarget. A history gets separate buckets, or a separate prefix if all
// versions go to one bucket.
func (s *Store) openHistory(name string, cfg *Config) (string, func() error, error) {
	other := NewStore(s.client, s.region, s.bucket, s.prefix+path.Join(AuxDirName, historiesDirName, name)+"/", filepath.Join(cfg.List, historiesDirName, name))
	cfg.Target, cfg.Has, cfg.List = other, other.Has, other.scratch
	if s.bucket != "" {
		return "s3://" + s.bucket + "/" + other.prefix, other.Close, nil
	}
	other.suffix = "-" + name
	return "s3://BUCKET" + other.suffix, other.Close, nil
}

// Close closes the file that records which keys have been sent.
func (s *Store) Close() error { return s.sent.close() }

// Sync implements Target. It does nothing, because acknowledged uploads are already durable.
func (s *Store) Sync() error { return nil }

// Has reports whether e is listed as recovered. It trusts the list and does not query the store.
func (s *Store) Has(e *Entry) bool { return e.State == Recovered }

// Withdraw implements Target. It always returns a *RejectedError, because a rescue never deletes
// versions from a store.
func (s *Store) Withdraw(*Entry) error {
	return newRejectedError("an earlier run sent this version, but these drives show that it had been deleted: delete it from the target store")
}

// Put implements Target.
func (s *Store) Put(ctx context.Context, item *Item) error {
	if item.State == Sealed {
		if ok, err := s.acceptsSealed(ctx, item); !ok {
			return err // the version remains Sealed
		}
		item.Reason = ""
	}
	bucket, key := suffixedBucketName(item.Bucket, s.suffix), item.Key
	if s.bucket != "" {
		bucket, key = s.bucket, s.prefix+item.Bucket+"/"+item.Key
	}
	if len(key) > maxKeyLen {
		return newRejectedError("the target key is %d bytes long, but S3 allows at most %d", len(key), maxKeyLen)
	}
	b, err := s.ensureBucket(ctx, bucket, item)
	if err != nil {
		return err
	}
	if item.OutOfOrder {
		return newRejectedError("an earlier run sent a newer version, which this version would supersede: rescue it to a directory instead")
	}
	if !b.versioned && !item.Newest {
		return newRejectedError("versioning is not enabled on bucket %s: enable it, remove the objects already sent, and run the same command again with a new --list", bucket)
	}
	if err := s.checkKeyAvailable(ctx, bucket, key, b); err != nil {
		return err
	}
	if item.DeleteMarker {
		if err := s.sent.add(bucket, key); err != nil {
			return err
		}
		return s.doRequest(ctx, http.MethodDelete, bucket, key, nil, nil)
	}
	header, secret, err := s.buildHeaders(item, b)
	if err != nil {
		return err
	}
	switch {
	case item.State == Sealed:
		err = s.uploadSealed(ctx, bucket, key, item, header)
	case item.NumParts > 1:
		err = s.multipartUpload(ctx, bucket, key, item, header, secret)
	default:
		maps.Copy(header, secret)
		_, err = s.sendParts(ctx, bucket, key, nil, header, item, 0, item.NumParts)
	}
	return err
}

// checkKeyAvailable returns a *RejectedError if key holds an object that the rescue did not upload.
func (s *Store) checkKeyAvailable(ctx context.Context, bucket, key string, b *targetBucket) error {
	if ours, err := s.sent.has(bucket, key); b.created || ours || err != nil {
		return err
	}
	err := s.doRequest(ctx, http.MethodHead, bucket, key, nil, nil)
	if client.IsCode(err, "NotFound", "NoSuchKey") {
		return nil
	}
	var rejected *RejectedError
	if err == nil || errors.As(err, &rejected) { // HEAD on an SSE-C object fails without its key
		return newRejectedError("bucket %s already has a different object with this key, which was not overwritten: use --to s3://BUCKET/PREFIX/, or rescue to a directory", bucket)
	}
	return err
}

// buildHeaders returns the request headers for uploading an item. The SSE-C headers are returned
// separately, because they must also be sent with every part.
func (s *Store) buildHeaders(item *Item, b *targetBucket) (header, ssecHeader http.Header, err error) {
	header, ssecHeader = http.Header{}, http.Header{}
	for name, value := range item.Headers {
		header.Set(name, value)
	}
	for name, value := range item.Metadata {
		header.Set("X-Amz-Meta-"+name, value)
	}
	if item.Tags != "" {
		header.Set("X-Amz-Tagging", item.Tags)
	}
	switch {
	case !b.objectLock && (item.LegalHold || item.LockUntil.After(time.Now())):
		item.Reason = "saved without its lock: object lock is not enabled on the target bucket"
	case b.objectLock && item.LockUntil.After(time.Now()):
		header.Set("X-Amz-Object-Lock-Mode", item.LockMode)
		header.Set("X-Amz-Object-Lock-Retain-Until-Date", item.LockUntil.Format(time.RFC3339))
	}
	if b.objectLock && item.LegalHold {
		header.Set("X-Amz-Object-Lock-Legal-Hold", "ON")
	}
	const sse = "X-Amz-Server-Side-Encryption"
	switch {
	case item.CustomerKey != nil && !s.client.Secure():
		return nil, nil, newRejectedError("the object uses SSE-C, which requires an https:// target")
	case item.CustomerKey != nil:
		err = item.CustomerKey.ExportHeaders(func(algorithm, key, sum string) {
			ssecHeader.Set(sse+"-Customer-Algorithm", algorithm)
			ssecHeader.Set(sse+"-Customer-Key", key)
			ssecHeader.Set(sse+"-Customer-Key-Md5", sum)
		})
	case item.Encryption == "SSE-S3":
		header.Set(sse, "AES256")
	case item.Encryption == "SSE-KMS":
		header.Set(sse, "aws:kms")
		header.Set(sse+"-Aws-Kms-Key-Id", item.KeyID)
		if len(item.Context) > 0 {
			text, err := json.Marshal(map[string]string(item.Context))
			if err != nil {
				return nil, nil, err
			}
			header.Set(sse+"-Context", base64.StdEncoding.EncodeToString(text))
		}
	}
	return header, ssecHeader, err
}

// sendParts uploads the item's parts in the range [from, to) in one request. It spools them to a
// file first, so that only fully verified data is sent.
func (s *Store) sendParts(ctx context.Context, bucket, key string, query url.Values, header http.Header, item *Item, from, to int) (etag string, err error) {
	f, err := newSpool(s.scratch)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if err := item.Read(ctx, f, from, to); err != nil {
		return "", err
	}
	sum := md5.New() //nolint:gosec // see the import
	size, err := io.Copy(sum, f.contents())
	if err != nil {
		return "", err
	}
	if query == nil {
		if err := s.sent.add(bucket, key); err != nil {
			return "", err
		}
	}
	header = header.Clone()
	header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum.Sum(nil)))
	err = withRetry(ctx, func() error {
		res, err := s.client.PutStream(ctx, bucket, key, query, header, f.contents(), size)
		if err != nil {
			return err
		}
		etag = res.Header.Get("Etag")
		return res.Body.Close()
	})
	return etag, err
}

// multipartUpload uploads an item with its original part boundaries, which preserves its ETag.
func (s *Store) multipartUpload(ctx context.Context, bucket, key string, item *Item, header, ssecHeader http.Header) error {
	maps.Copy(header, ssecHeader)
	var upload *client.Upload
	err := withRetry(ctx, func() (err error) {
		upload, err = s.client.CreateMultipartUpload(ctx, bucket, key, header)
		return err
	})
	if err != nil {
		return err
	}
	for i := 0; i < item.NumParts && err == nil; i++ {
		var etag string
		etag, err = s.sendParts(ctx, bucket, key, upload.NextPartQuery(), ssecHeader, item, i, i+1)
		upload.AddPart(etag)
	}
	if err == nil {
		err = s.sent.add(bucket, key)
	}
	if err == nil {
		err = withRetry(ctx, func() error { return upload.Complete(ctx) })
	}
	if err != nil {
		clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		_ = withRetry(clean, func() error { return upload.Abort(clean) }) // do not leave an incomplete upload behind
	}
	return err
}

// doRequest sends a request without a body. If result is not nil, the XML response is decoded into
// it.
func (s *Store) doRequest(ctx context.Context, method, bucket, key string, query url.Values, result any) error {
	return withRetry(ctx, func() error {
		res, err := s.client.Do(ctx, method, bucket, key, query, nil, nil)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		b, err := io.ReadAll(io.LimitReader(res.Body, client.MaxDocumentSize))
		if err == nil && result != nil {
			err = xml.Unmarshal(b, result)
		}
		return err
	})
}

// withRetry calls fn, and retries with exponential backoff while the store is unavailable. Most S3
// errors affect only one version and are returned as a *RejectedError. Authentication and
// permission failures are the exceptions.
func withRetry(ctx context.Context, fn func() error) (err error) {
	for attempt := 1; attempt <= maxAttempts; attempt++ {
		if err = fn(); !errors.Is(err, client.ErrUnavailable) {
			break
		}
		if err := wait.Sleep(ctx, wait.Backoff(attempt, initialBackoff, maxBackoff)); err != nil {
			return err
		}
	}
	var apiErr *client.Error
	if errors.As(err, &apiErr) && !errors.Is(err, client.ErrUnavailable) && !client.IsCode(err, "InvalidAccessKeyId", "SignatureDoesNotMatch", "AccessDenied") {
		return &RejectedError{err}
	}
	return err
}

// ensureBucket creates the target bucket if necessary and returns its properties.
func (s *Store) ensureBucket(ctx context.Context, name string, item *Item) (*targetBucket, error) {
	s.mu.Lock()
	b := s.buckets[name]
	if b == nil {
		b = &targetBucket{}
		s.buckets[name] = b
	}
	s.mu.Unlock()
	b.once.Do(func() { b.err = s.initBucket(ctx, name, item, b) })
	if b.err != nil {
		return nil, fmt.Errorf("bucket %s: %w", name, b.err)
	}
	return b, nil
}

func (s *Store) initBucket(ctx context.Context, name string, item *Item, b *targetBucket) error {
	err := s.doRequest(ctx, http.MethodHead, name, "", nil, nil)
	if client.IsCode(err, "NotFound", "NoSuchBucket") {
		err = s.createBucket(ctx, name, item)
		b.created = err == nil
	}
	if err != nil {
		return err
	}
	var versioning struct{ Status string }
	if err := s.doRequest(ctx, http.MethodGet, name, "", url.Values{"versioning": {""}}, &versioning); err != nil {
		return err
	}
	b.versioned = versioning.Status == "Enabled"
	var lock struct{ ObjectLockEnabled string }
	err = s.doRequest(ctx, http.MethodGet, name, "", url.Values{"object-lock": {""}}, &lock)
	var none *RejectedError
	if err != nil && !errors.As(err, &none) {
		return err
	}
	b.objectLock = err == nil && lock.ObjectLockEnabled == "Enabled"
	return nil
}

// createBucket creates a bucket with the same versioning and object lock settings as the source
// bucket.
func (s *Store) createBucket(ctx context.Context, name string, item *Item) error {
	header := http.Header{}
	if item.Source.GetObjectLock() {
		header.Set("X-Amz-Bucket-Object-Lock-Enabled", "true")
	}
	var body []byte
	if s.region != "" && s.region != "us-east-1" {
		body = []byte("<CreateBucketConfiguration><LocationConstraint>" + s.region + "</LocationConstraint></CreateBucketConfiguration>")
	}
	err := withRetry(ctx, func() error {
		res, err := s.client.Do(ctx, http.MethodPut, name, "", nil, header, body)
		if err != nil {
			return err
		}
		return res.Body.Close()
	})
	// If all versions go to a single target bucket, always enable versioning, because some of them
	// may come from versioned buckets.
	plain := item.Source.GetVersioning() == metapb.Versioning_UNVERSIONED && s.bucket == ""
	if err != nil || plain || item.Source.GetObjectLock() {
		return err
	}
	return withRetry(ctx, func() error {
		_, err := s.client.DoDocument(ctx, http.MethodPut, name, "", url.Values{"versioning": {""}},
			[]byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
		return err
	})
}
