package sites

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"golang.org/x/sync/errgroup"
)

const (
	// partSize is the minimum size of a part in S3.
	partSize = 5 << 20
	// sealedConcurrency is the maximum number of requests that a SealedSet sends concurrently.
	sealedConcurrency = 8
)

// SealedSet writes object versions encrypted with SSE-C, and verifies them on any site.
type SealedSet struct {
	Bucket string
	Canary string // repeated in the content of every version

	mu       sync.Mutex
	versions []sealedVersion
}

type sealedVersion struct {
	name, id, etag string
	source         string // the name that determines the content
	size           int
	key            encrypt.ServerSide
}

// Count returns the number of versions that were written.
func (s *SealedSet) Count() int { return len(s.versions) }

func (s *SealedSet) content(v *sealedVersion) []byte {
	unit := []byte(s.Canary + v.source)
	return bytes.Repeat(unit, v.size/len(unit)+1)[:v.size]
}

func (s *SealedSet) put(ctx context.Context, c *minio.Core, name string, size int, key encrypt.ServerSide) (sealedVersion, error) {
	v := sealedVersion{name: name, source: name, size: size, key: key}
	info, err := c.Client.PutObject(ctx, s.Bucket, name, bytes.NewReader(s.content(&v)), int64(size), minio.PutObjectOptions{ServerSideEncryption: key, PartSize: partSize})
	return s.record(v, &info), err
}

func (s *SealedSet) record(v sealedVersion, info *minio.UploadInfo) sealedVersion {
	s.mu.Lock()
	defer s.mu.Unlock()
	v.id, v.etag = info.VersionID, strings.Trim(info.ETag, `"`)
	s.versions = append(s.versions, v)
	return v
}

// WriteEachKind writes an empty, an inline, a large, a multipart and a copied object, all encrypted
// with key. It also copies the multipart object onto itself with copyKey, which creates a second
// version that shares the same data.
func (s *SealedSet) WriteEachKind(ctx context.Context, c *minio.Core, prefix string, key, copyKey encrypt.ServerSide) error {
	written := map[string]sealedVersion{}
	for name, size := range map[string]int{"empty": 0, "inline": 3 << 10, "large": partSize - 1, "multipart": 2*partSize + 1000} {
		v, err := s.put(ctx, c, prefix+name, size, key)
		if err != nil {
			return fmt.Errorf("put %s: %w", prefix+name, err)
		}
		written[name] = v
	}
	copied, shared := written["large"], written["multipart"]
	copied.name, shared.key = prefix+"copied", copyKey
	for _, v := range []sealedVersion{copied, shared} {
		info, err := c.Client.CopyObject(ctx, minio.CopyDestOptions{Bucket: s.Bucket, Object: v.name, Encryption: v.key},
			minio.CopySrcOptions{Bucket: s.Bucket, Object: v.source, Encryption: encrypt.SSECopy(key)})
		if err != nil {
			return fmt.Errorf("copy to %s: %w", v.name, err)
		}
		s.record(v, &info)
	}
	return nil
}

// WriteSmall writes count inline versions, two per object. The objects are named prefix+"0",
// prefix+"1", and so on.
func (s *SealedSet) WriteSmall(ctx context.Context, c *minio.Core, prefix string, count int, key encrypt.ServerSide) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(sealedConcurrency)
	for n := range count {
		g.Go(func() error {
			_, err := s.put(ctx, c, prefix+strconv.Itoa(n/2), 200, key)
			return err
		})
	}
	return g.Wait()
}

// RecordRotation records that all versions encrypted with oldKey now use newKey.
func (s *SealedSet) RecordRotation(oldKey, newKey encrypt.ServerSide) {
	for i := range s.versions {
		if s.versions[i].key == oldKey {
			s.versions[i].key = newKey
		}
	}
}

// Check reads every version with its SSE-C key, and checks that no version can be read with
// retiredKey.
func (s *SealedSet) Check(ctx context.Context, c *minio.Core, retiredKey encrypt.ServerSide) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(sealedConcurrency)
	for i := range s.versions {
		v := &s.versions[i]
		g.Go(func() error {
			if err := s.checkVersion(ctx, c, v, retiredKey); err != nil {
				return fmt.Errorf("%s, version %s: %w", v.name, v.id, err)
			}
			return nil
		})
	}
	return g.Wait()
}

func (s *SealedSet) checkVersion(ctx context.Context, c *minio.Core, v *sealedVersion, retiredKey encrypt.ServerSide) error {
	_, err := c.StatObject(ctx, s.Bucket, v.name, minio.StatObjectOptions{VersionID: v.id, ServerSideEncryption: retiredKey})
	if minio.ToErrorResponse(err).StatusCode != http.StatusForbidden {
		return errors.Join(errors.New("request with the retired SSE-C key did not return status 403"), err)
	}
	want := s.content(v)
	whole := minio.GetObjectOptions{VersionID: v.id, ServerSideEncryption: v.key}
	if err := s.checkRead(ctx, c, v, whole, want); err != nil || v.size <= 2*partSize {
		return err
	}
	part, span := whole, whole
	part.PartNumber = 2
	return errors.Join(span.SetRange(partSize-10, partSize+9),
		s.checkRead(ctx, c, v, part, want[partSize:2*partSize]), s.checkRead(ctx, c, v, span, want[partSize-10:partSize+10]))
}

func (s *SealedSet) checkRead(ctx context.Context, c *minio.Core, v *sealedVersion, o minio.GetObjectOptions, want []byte) error {
	body, info, _, err := c.GetObject(ctx, s.Bucket, v.name, o)
	if err != nil {
		return err
	}
	defer body.Close()
	got, err := io.ReadAll(body)
	if err == nil && (!bytes.Equal(got, want) || info.ETag != v.etag) {
		err = fmt.Errorf("content or ETag mismatch: got %d bytes with ETag %s, want %d bytes with ETag %s", len(got), info.ETag, len(want), v.etag)
	}
	return err
}
