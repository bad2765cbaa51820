// Stalled measures the latency of an upload while many other 5 MB uploads are stalled partway
// through their bodies. It runs its own server in a temporary directory.
//
//	go build -o /tmp/holdfast ./cmd/holdfast
//	go run ./scripts/bench/stalled --server /tmp/holdfast --uploads 2000 --sent 100000
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/bench/solo"
)

const (
	bucket     = "stalled"
	uploadSize = 5_000_000 // bytes
	// uploadInterval is the delay between timed uploads.
	uploadInterval = time.Second
)

func main() {
	binary := flag.String("server", "", "path to the holdfast binary")
	uploads := flag.Int("uploads", 2000, "number of uploads that stall")
	sent := flag.Int("sent", 100_000, "number of bytes that each upload sends before it stalls")
	measured := flag.Int("measured", 5, "number of uploads to time")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *binary, *uploads, *sent, *measured); err != nil {
		fmt.Fprintln(os.Stderr, "stalled:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, binary string, stalledUploads, sentBytes, timedUploads int) error {
	if sentBytes < 0 || sentBytes >= uploadSize {
		return fmt.Errorf("--sent must be non-negative and less than %d bytes", uploadSize)
	}
	dir, err := os.MkdirTemp("", "holdfast-stalled-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s := &solo.Server{Binary: binary, Dir: dir}
	if _, err := s.Start(ctx); err != nil {
		return err
	}
	defer s.Stop()
	if err := s.Client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}); err != nil {
		return err
	}
	if err := timeUpload(ctx, s, "alone"); err != nil {
		return err
	}
	conns, err := startStalledUploads(ctx, s, stalledUploads, sentBytes)
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	if err != nil {
		return err
	}
	for n := range timedUploads {
		if err := timeUpload(ctx, s, fmt.Sprintf("upload %d with %d stalled uploads", n+1, stalledUploads)); err != nil {
			return err
		}
		time.Sleep(uploadInterval)
	}
	return nil
}

// timeUpload uploads one object and prints how long it took.
func timeUpload(ctx context.Context, s *solo.Server, label string) error {
	begin := time.Now()
	_, err := s.Client.Client.PutObject(ctx, bucket, "normal", bytes.NewReader(make([]byte, uploadSize)), uploadSize, minio.PutObjectOptions{})
	if err != nil {
		return err
	}
	fmt.Printf("%-44s %8.2f s\n", label, time.Since(begin).Seconds())
	return nil
}

// dialConcurrency is the number of connections that are opened concurrently.
const dialConcurrency = 32

// startStalledUploads opens one connection per upload and sends a PUT request with an incomplete
// body on each.
func startStalledUploads(ctx context.Context, s *solo.Server, uploads, sentBytes int) (conns []net.Conn, err error) {
	ca, err := os.ReadFile(s.CAFile())
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	dialer := &tls.Dialer{Config: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS13}}
	u, err := s.Client.PresignedPutObject(ctx, bucket, "stalled", time.Hour)
	if err != nil {
		return nil, err
	}
	head := fmt.Sprintf("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n", u.RequestURI(), u.Host, uploadSize)
	request := append([]byte(head), make([]byte, sentBytes)...)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for n := range dialConcurrency {
		wg.Go(func() {
			for range (uploads + dialConcurrency - 1 - n) / dialConcurrency {
				c, failed := dialer.DialContext(ctx, "tcp", u.Host)
				if failed == nil {
					_ = c.SetWriteDeadline(time.Now().Add(time.Minute))
					_, failed = io.Copy(c, bytes.NewReader(request))
				}
				mu.Lock()
				if c != nil {
					conns = append(conns, c)
				}
				err = errors.Join(err, failed)
				mu.Unlock()
				if failed != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	return conns, err
}
