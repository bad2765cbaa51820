package sites

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
)

// sharedKeys is the number of keys that both sites write to.
const sharedKeys = 12

// Write makes random changes until stop is closed. It returns the first error that persists despite
// retries.
func (s *Site) Write(ctx context.Context, seed uint64, meanDelay time.Duration, stop <-chan struct{}) error {
	r := rand.New(rand.NewPCG(seed, 1))
	for {
		var err error
		switch n := r.IntN(100); {
		case n < 70:
			err = s.put(ctx, r)
		case n < 80:
			err = s.remove(ctx, r)
		case n < 92:
			err = s.tag(ctx, r)
		default:
			err = s.setLegalHold(ctx, r)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		select {
		case <-stop:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Duration(r.Int64N(int64(2 * meanDelay)))):
		}
	}
}

// randomKey returns either a key that both sites write to or a key specific to this site.
func (s *Site) randomKey(r *rand.Rand) string {
	if r.IntN(2) == 0 {
		return fmt.Sprint("shared/", r.IntN(sharedKeys))
	}
	return fmt.Sprintf("%s/ä %d", s.Name, r.IntN(500))
}

func (s *Site) put(ctx context.Context, r *rand.Rand) error {
	size := r.IntN(8 << 10)
	if r.IntN(30) == 0 {
		size = 1<<20 + r.IntN(12<<20) // multipart above 5 MiB
	}
	body := bytes.Repeat([]byte{byte(r.Uint32())}, size)
	o := minio.PutObjectOptions{PartSize: 5 << 20, UserMetadata: map[string]string{"Site": s.Name}, ContentType: "text/x-" + s.Name, SendContentMd5: true}
	if r.IntN(2) == 0 {
		o.UserTags = map[string]string{"from": s.Name}
	}
	if r.IntN(20) == 0 {
		o.Mode, o.RetainUntilDate = minio.Governance, time.Now().Add(time.Hour).Truncate(time.Second)
	}
	key, v := s.randomKey(r), version{}
	err := s.sendWithRetry(ctx, r, func(ctx context.Context, c *minio.Core) error {
		v.started = time.Now()
		info, err := c.Client.PutObject(ctx, s.Bucket, key, bytes.NewReader(body), int64(size), o)
		v.id = info.VersionID
		return err
	})
	if err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	v.key, v.acked = key, time.Now()
	s.Ledger.add(v)
	return nil
}

// remove creates a delete marker.
func (s *Site) remove(ctx context.Context, r *rand.Rand) error {
	key, v := s.randomKey(r), version{marker: true}
	err := s.sendWithRetry(ctx, r, func(ctx context.Context, c *minio.Core) error {
		v.started = time.Now()
		all, err := c.RemoveObjectsWithIter(ctx, s.Bucket, slices.Values([]minio.ObjectInfo{{Key: key}}), minio.RemoveObjectsOptions{})
		if err != nil {
			return err
		}
		for one := range all {
			v.id, err = one.DeleteMarkerVersionID, one.Err
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	v.key, v.acked = key, time.Now()
	s.Ledger.add(v)
	return nil
}

// tag changes the tags of a version that was written to this site.
func (s *Site) tag(ctx context.Context, r *rand.Rand) error {
	v, ok := s.Ledger.randomRecent(r)
	if !ok || v.marker {
		return nil
	}
	set, err := tags.NewTags(map[string]string{"by": s.Name, "n": fmt.Sprint(r.IntN(1000))}, true)
	if err != nil {
		return err
	}
	err = s.sendWithRetry(ctx, r, func(ctx context.Context, c *minio.Core) error {
		return c.PutObjectTagging(ctx, s.Bucket, v.key, set, minio.PutObjectTaggingOptions{VersionID: v.id})
	})
	if err != nil {
		return fmt.Errorf("tag %s %s: %w", v.key, v.id, err)
	}
	return nil
}

// setLegalHold sets or clears the legal hold on the newest version of a shared key.
func (s *Site) setLegalHold(ctx context.Context, r *rand.Rand) error {
	key, status := fmt.Sprint("shared/", r.IntN(sharedKeys)), minio.LegalHoldEnabled
	if r.IntN(2) == 0 {
		status = minio.LegalHoldDisabled
	}
	err := s.sendWithRetry(ctx, r, func(ctx context.Context, c *minio.Core) error {
		return c.PutObjectLegalHold(ctx, s.Bucket, key, minio.PutObjectLegalHoldOptions{Status: &status})
	})
	switch res := minio.ToErrorResponse(err); {
	case res.StatusCode == http.StatusNotFound, res.StatusCode == http.StatusMethodNotAllowed, strings.Contains(res.Code, "NoSuch"):
		return nil // the newest version is a delete marker, or there is none yet
	case err != nil:
		return fmt.Errorf("set legal hold on %s: %w", key, err)
	}
	return nil
}
