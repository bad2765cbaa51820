package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"golang.org/x/sync/errgroup"
)

const (
	// bucket holds the client's objects.
	bucket = "photos"
	// attemptTimeout limits a request, and maxOutage limits the retries of an operation.
	attemptTimeout = 15 * time.Second
	maxOutage      = 45 * time.Second
	// writeGap leaves most of a small machine's CPU time to the cluster.
	writeGap = 400 * time.Millisecond
)

// A client writes numbered SSE-C objects through the Service, and reads them back.
type client struct {
	// s3 holds a client that reuses its connections, and a client that connects for each request.
	s3  [2]*minio.Client
	key encrypt.ServerSide

	acknowledged atomic.Int64 // all objects below this number were acknowledged
	writeLarge   atomic.Bool  // makes all new objects large
	large        sync.Map     // holds the numbers of the large objects
	stop         func()       // stops the writer and waits for it

	mu               sync.Mutex
	requests, failed int
	slowest          time.Duration // including retries
}

func newClient(address, ca, user, password string) (*client, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		return nil, fmt.Errorf("invalid CA certificate %q", ca)
	}
	c := &client{key: encrypt.DefaultPBKDF([]byte(password), nil), stop: func() {}}
	for i := range c.s3 {
		var err error
		c.s3[i], err = minio.New(address, &minio.Options{
			Creds: credentials.NewStaticV4(user, password, ""), Secure: true, Region: "us-east-1", MaxRetries: 1,
			Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: i == 1},
		})
		if err != nil {
			return nil, err
		}
	}
	return c, nil
}

// content returns the body of object n, which has up to 200 KiB, plus 1 MiB if it is large.
func (c *client) content(n int64) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(n))
	random := rand.NewChaCha8(seed)
	size := 1 + random.Uint64()%(200<<10)
	if _, large := c.large.Load(n); large {
		size += 1 << 20
	}
	body := make([]byte, size)
	random.Read(body)
	return body
}

var errCorrupt = errors.New("the content differs from the upload")

// retry repeats and counts a request. It does not repeat one that shows a loss of data.
func (c *client) retry(ctx context.Context, operation string, request func(context.Context, *minio.Client) error) error {
	for start := time.Now(); ; time.Sleep(time.Second) {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := request(attempt, c.s3[rand.N(len(c.s3))])
		cancel()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		c.mu.Lock()
		c.requests++
		c.slowest = max(c.slowest, time.Since(start))
		if err != nil {
			c.failed++
		}
		c.mu.Unlock()
		if err == nil {
			return nil
		}
		if errors.Is(err, errCorrupt) || minio.ToErrorResponse(err).StatusCode/100 == 4 || time.Since(start) > maxOutage {
			return fmt.Errorf("client: %s: %w", operation, err)
		}
		progress("    client: cannot %s; will retry: %v", operation, err)
	}
}

func (c *client) createBucket(ctx context.Context) error {
	return c.retry(ctx, "create the bucket", func(ctx context.Context, s3 *minio.Client) error {
		err := s3.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
		if minio.ToErrorResponse(err).Code == minio.BucketAlreadyOwnedByYou {
			return nil // created by an earlier attempt
		}
		return err
	})
}

// write stores the next object, and reads it and an earlier object.
func (c *client) write(ctx context.Context) error {
	n := c.acknowledged.Load()
	if n%20 == 0 || c.writeLarge.Load() {
		c.large.Store(n, true)
	}
	body := c.content(n)
	err := c.retry(ctx, fmt.Sprint("put object ", n), func(ctx context.Context, s3 *minio.Client) error {
		_, err := s3.PutObject(ctx, bucket, fmt.Sprint(n), bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{ServerSideEncryption: c.key})
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(c.read(ctx, n), c.read(ctx, rand.N(c.acknowledged.Add(1))))
}

func (c *client) read(ctx context.Context, n int64) error {
	return c.retry(ctx, fmt.Sprint("get object ", n), func(ctx context.Context, s3 *minio.Client) error {
		body, _, _, err := minio.Core{Client: s3}.GetObject(ctx, bucket, fmt.Sprint(n), minio.GetObjectOptions{ServerSideEncryption: c.key})
		if err != nil {
			return err
		}
		defer body.Close()
		got, err := io.ReadAll(body)
		if err == nil && !bytes.Equal(got, c.content(n)) {
			return errCorrupt
		}
		return err
	})
}

// start writes objects until c.stop is called. It passes the first error to fail.
func (c *client) start(ctx context.Context, fail func(error)) {
	c.stop = background(ctx, fail, func(ctx context.Context) error {
		for ; ; time.Sleep(writeGap) {
			if err := c.write(ctx); err != nil {
				return err
			}
		}
	})
}

// verify reads every acknowledged object.
func (c *client) verify(ctx context.Context) error {
	count := c.acknowledged.Load()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(4)
	for n := range count {
		group.Go(func() error { return c.read(ctx, n) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	progress("    verified all %d acknowledged objects", count)
	return nil
}

// summary describes the requests since the previous call.
func (c *client) summary() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := fmt.Sprintf("%d requests, %d failed, slowest operation %.1f s", c.requests, c.failed, c.slowest.Seconds())
	c.requests, c.failed, c.slowest = 0, 0, 0
	return s
}
