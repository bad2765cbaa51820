package main

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/scripts/faults/sniff"
)

// canaries holds marker strings that the test searches for in network traffic and files. Some
// markers are secrets, and finding one indicates a leak. The others are not secret and must be
// found, to prove that the search works.
type canaries struct {
	key                     []byte // SSE-C key
	encrypted, plain, clear string // object contents: SSE-C over HTTPS, unencrypted over HTTPS, unencrypted over HTTP
}

func newCanaries() *canaries {
	text := func(kind string) string {
		random := make([]byte, 12)
		_, _ = rand.Read(random) // never fails
		return "holdfast-canary-" + kind + "-" + hex.EncodeToString(random) + ";"
	}
	c := &canaries{key: make([]byte, 32), encrypted: text("sealed"), plain: text("plain"), clear: text("clear")}
	_, _ = rand.Read(c.key)
	return c
}

const (
	encryptedName = "the content of an SSE-C object"
	plainName     = "the content of an unencrypted object uploaded over HTTPS"
	clearName     = "the content of an object uploaded over HTTP"
)

// secrets returns the values that must never appear on disk or in the traffic between nodes. The
// map is keyed by a description of each value.
func (c *canaries) secrets() map[string][]byte {
	sum := md5.Sum(c.key)
	return map[string][]byte{
		encryptedName:                            []byte(c.encrypted),
		"an SSE-C key":                           c.key,
		"a base64-encoded SSE-C key":             []byte(strings.TrimRight(base64.StdEncoding.EncodeToString(c.key), "=")),
		"a hex-encoded SSE-C key":                []byte(hex.EncodeToString(c.key)),
		"the MD5 of an SSE-C key":                sum[:],
		"the base64-encoded MD5 of an SSE-C key": []byte(strings.TrimRight(base64.StdEncoding.EncodeToString(sum[:]), "=")),
		"the root user's secret key":             []byte(secretKey),
	}
}

// canarySizes returns one object size for each way of storing data: inline in the metadata, in the
// shard log, and as several stripes in separate files.
func canarySizes() []int { return []int{3 << 10, 100 << 10, 5 << 20} }

const canaryBucket = "canaries"

// checkNetworkTraffic writes and reads canary objects through every node while capturing the
// traffic between nodes. It fails if the capture contains a secret.
func (s *scenarioRunner) checkNetworkTraffic(ctx context.Context) error {
	s.canaries = newCanaries()
	patterns := s.canaries.secrets()
	patterns[plainName], patterns[clearName] = []byte(s.canaries.plain), []byte(s.canaries.clear)
	var hosts []netip.Addr
	for _, m := range s.fleet.allNodes() {
		hosts = append(hosts, netip.MustParseAddr(m.host.IP))
	}
	capture, err := sniff.Start(hosts, patterns)
	if err != nil {
		return err
	}
	listening, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- capture.Run(listening) }()
	errSent := s.transferCanaries(ctx)
	stop()
	errRun := <-ended
	report := capture.Report()
	if err := errors.Join(errSent, errRun, capture.Close()); err != nil {
		return err
	}
	s.logf("capture: %d packets (%.1f MB) between nodes, %d dropped; control string found in %d (%s)",
		report.Packets, float64(report.Bytes)/1e6, report.Dropped, report.Found[clearName], report.First[clearName])
	var errs []error
	if report.Found[clearName] == 0 || report.Dropped > 0 {
		errs = append(errs, errors.New("packet capture is inconclusive: packets were dropped or the known plaintext marker was not found"))
	}
	delete(report.Found, clearName)
	for name, n := range report.Found {
		errs = append(errs, fmt.Errorf("found %s in %d packets between nodes (first packet: %s)", name, n, report.First[name]))
	}
	return errors.Join(errs...)
}

// transferCanaries uploads and downloads the canary objects through every node.
func (s *scenarioRunner) transferCanaries(ctx context.Context) error {
	sse, err := encrypt.NewSSEC(s.canaries.key)
	if err != nil {
		return err
	}
	all := s.fleet.allNodes()
	clients := make([]*minio.Client, len(all))
	for i, m := range all {
		if clients[i], err = s.newClient(m, true, m.front.HTTPClient().Transport); err != nil {
			return err
		}
	}
	if err := clients[0].MakeBucket(ctx, canaryBucket, minio.MakeBucketOptions{}); err != nil {
		return err
	}
	for i, c := range clients {
		for _, size := range canarySizes() {
			next := clients[(i+1)%len(clients)]
			name := fmt.Sprintf("%s/%d", all[i].host.Name, size)
			if err := errors.Join(
				putAndGet(ctx, c, next, "sealed/"+name, s.canaries.encrypted, size, sse),
				putAndGet(ctx, c, next, "plain/"+name, s.canaries.plain, size, nil),
			); err != nil {
				return err
			}
		}
	}
	return s.sendControlCanary(ctx, all[0], all[1])
}

// putAndGet uploads an object through one node and verifies it through another.
func putAndGet(ctx context.Context, writer, reader *minio.Client, key, canary string, size int, sse encrypt.ServerSide) error {
	body := bytes.Repeat([]byte(canary), size/len(canary)+1)
	if _, err := writer.PutObject(ctx, canaryBucket, key, bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{ServerSideEncryption: sse}); err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	o, err := reader.GetObject(ctx, canaryBucket, key, minio.GetObjectOptions{ServerSideEncryption: sse})
	if err != nil {
		return fmt.Errorf("get %s: %w", key, err)
	}
	defer o.Close()
	got, err := io.ReadAll(o)
	if err == nil && !bytes.Equal(got, body) {
		err = errors.New("downloaded content differs from the upload")
	}
	if err != nil {
		return fmt.Errorf("get %s: %w", key, err)
	}
	return nil
}

// sendControlCanary sends a canary between two node hosts over plain HTTP, to prove that the
// traffic capture can detect plaintext.
func (s *scenarioRunner) sendControlCanary(ctx context.Context, from, to *member) error {
	c, err := s.newClient(to, false, &http.Transport{DialContext: from.host.Dial, DisableKeepAlives: true})
	if err != nil {
		return err
	}
	return putAndGet(ctx, c, c, "clear", s.canaries.clear, 100<<10, nil)
}

func (s *scenarioRunner) newClient(m *member, secure bool, t http.RoundTripper) (*minio.Client, error) {
	return minio.New(m.address(), &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Secure: secure, Transport: t, Region: "us-east-1",
	})
}

// searchFiles searches for the canaries in every file that the nodes have written, including
// drives, certificates and logs.
func (s *scenarioRunner) searchFiles() error {
	if s.canaries == nil {
		return nil
	}
	patterns := s.canaries.secrets()
	patterns[plainName] = []byte(s.canaries.plain)
	hits, size, err := sniff.Search(s.fleet.dir, patterns)
	if err != nil {
		return err
	}
	s.logf("files: %.0f MB searched; control string found in %d files", float64(size)/1e6, len(hits[plainName]))
	var errs []error
	if len(hits[plainName]) == 0 {
		errs = append(errs, errors.New("file search is inconclusive: the content of unencrypted objects was not found"))
	}
	delete(hits, plainName)
	for name, files := range hits {
		errs = append(errs, fmt.Errorf("%s was found in %s", name, strings.Join(files, ", ")))
	}
	return errors.Join(errs...)
}
