package load

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// SDKClients runs SDK clients with their default retry policies: three attempts for aws-sdk-go-v2
// and ten for minio-go. All nodes share one host name, as with round-robin DNS, and the clients do
// not know which nodes are healthy.
type SDKClients struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
	stop    atomic.Bool

	mu     sync.Mutex
	report SDKReport
}

// SDKReport holds the results of the SDK clients.
type SDKReport struct {
	Operations int
	Failed     []string
}

func (s SDKReport) String() string {
	return fmt.Sprintf("SDK clients with default retries: %d operations, %d failed", s.Operations, len(s.Failed))
}

// The number of clients per SDK, and the mean delay between a client's operations.
const (
	clientsPerSDK = 2
	sdkGap        = 50 * time.Millisecond
	// sharedHostName is a host name that appears in every node's certificate.
	sharedHostName = "localhost"
)

// StartSDKClients starts the SDK clients, each with its own key prefix.
func (l *Load) StartSDKClients(ctx context.Context) (*SDKClients, error) {
	if err := l.createBucket(ctx, l.cfg.Bucket+"-sdk"); err != nil {
		return nil, err
	}
	s := &SDKClients{}
	ctx, s.cancel = context.WithCancel(ctx)
	for n := range 2 * clientsPerSDK {
		put, get := l.newAWSClient()
		if n%2 == 1 {
			put, get = l.newMinIOClient()
		}
		s.running.Go(func() {
			s.run(ctx, l, rand.New(rand.NewPCG(l.cfg.Seed, uint64(1000+n))), fmt.Sprintf("sdk-%d-%d", l.sdks.Add(1), n), put, get)
		})
	}
	return s, nil
}

// Stop waits for the clients to finish their current operations and returns their results.
func (s *SDKClients) Stop() SDKReport {
	s.stop.Store(true)
	s.running.Wait()
	s.cancel()
	return s.report
}

type (
	putFunc func(ctx context.Context, key string, body []byte) error
	getFunc func(ctx context.Context, key string) ([]byte, error)
)

func (s *SDKClients) run(ctx context.Context, l *Load, r *rand.Rand, prefix string, put putFunc, get getFunc) {
	for n := 0; !s.stop.Load() && ctx.Err() == nil; n++ {
		key, body := fmt.Sprintf("%s/%06d", prefix, n%200), make([]byte, 1+r.IntN(100<<10))
		for i := range body {
			body[i] = byte(n + i*i>>8)
		}
		err := put(ctx, key, body)
		s.recordOperation("put", err)
		if err == nil {
			got, err := get(ctx, key)
			if err == nil && !bytes.Equal(got, body) {
				err = fmt.Errorf("content of %s differs from the upload", key)
			}
			s.recordOperation("get", err)
		}
		sleep(ctx, sdkGap/2+time.Duration(r.Int64N(int64(sdkGap))))
	}
}

func (s *SDKClients) recordOperation(op string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Operations++
	if err != nil {
		s.report.Failed = append(s.report.Failed, fmt.Sprintf("%s: %v", op, err))
	}
}

// newRoundRobinTransport returns a transport that connects to the nodes in turn. If a connection
// fails, the transport tries the next node.
func (l *Load) newRoundRobinTransport() *http.Transport {
	var next atomic.Int64
	return &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: l.fronts.clientConfig.Roots, ServerName: sharedHostName}, MaxIdleConnsPerHost: 4, DisableCompression: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			addresses := l.fronts.addresses()
			var err error
			for range addresses {
				var c net.Conn
				d := net.Dialer{Timeout: dialTimeout}
				if c, err = d.DialContext(ctx, network, addresses[int(next.Add(1))%len(addresses)]); err == nil {
					return c, nil
				}
			}
			return nil, err
		},
	}
}

// addresses returns the addresses of all nodes, as DNS would.
func (f *Fronts) addresses() (addrs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.all {
		addrs = append(addrs, x.Address)
	}
	return addrs
}

func (l *Load) newAWSClient() (putFunc, getFunc) {
	a := l.fronts.clientConfig
	c := s3.New(s3.Options{
		BaseEndpoint: aws.String("https://" + sharedHostName + ":9000"), UsePathStyle: true, Region: "us-east-1",
		HTTPClient: &http.Client{Transport: l.newRoundRobinTransport()}, Credentials: awscredentials.NewStaticCredentialsProvider(a.User, a.Password, ""),
	})
	bucket := aws.String(l.cfg.Bucket + "-sdk")
	put := func(ctx context.Context, key string, body []byte) error {
		_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: &key, Body: bytes.NewReader(body)})
		return err
	}
	get := func(ctx context.Context, key string) ([]byte, error) {
		out, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: &key})
		if err != nil {
			return nil, err
		}
		defer out.Body.Close()
		return io.ReadAll(out.Body)
	}
	return put, get
}

func (l *Load) newMinIOClient() (putFunc, getFunc) {
	a := l.fronts.clientConfig
	c, err := minio.New(sharedHostName+":9000", &minio.Options{
		Creds: credentials.NewStaticV4(a.User, a.Password, ""), Secure: true, Transport: l.newRoundRobinTransport(), Region: "us-east-1",
	})
	if err != nil {
		panic(err) // unreachable, because the endpoint is a valid constant
	}
	bucket := l.cfg.Bucket + "-sdk"
	put := func(ctx context.Context, key string, body []byte) error {
		_, err := c.PutObject(ctx, bucket, key, bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{})
		return err
	}
	get := func(ctx context.Context, key string) ([]byte, error) {
		o, err := c.GetObject(ctx, bucket, key, minio.GetObjectOptions{})
		if err != nil {
			return nil, err
		}
		defer o.Close()
		return io.ReadAll(o)
	}
	return put, get
}
