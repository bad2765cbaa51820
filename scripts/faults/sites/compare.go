package sites

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
)

// readConcurrency is the number of versions that are read concurrently from a site.
const readConcurrency = 8

// Compare waits until both sites have every acknowledged version and agree on the order, tags and
// locks of all versions. It returns the number of versions. If the sites still differ after
// timeout, it returns an error.
func Compare(ctx context.Context, a, b *Site, timeout time.Duration) (int, error) {
	end := time.Now().Add(timeout)
	for {
		x, err := a.describeVersions(ctx)
		if err != nil {
			return 0, err
		}
		y, err := b.describeVersions(ctx)
		if err != nil {
			return 0, err
		}
		err = diffSites(a, b, x, y)
		if err == nil || time.Now().After(end) {
			return len(x), err
		}
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// diffSites returns nil if the sites match. Otherwise it returns an error that gives the number of
// differences and one example.
func diffSites(a, b *Site, versionsA, versionsB map[string]string) error {
	var all []string
	for name, text := range versionsA {
		if versionsB[name] != text {
			all = append(all, fmt.Sprintf("%s\n  %s has %s\n  %s has %s", name, a.Name, text, b.Name, versionsB[name]))
		}
	}
	for name, text := range versionsB {
		if versionsA[name] == "" {
			all = append(all, fmt.Sprintf("%s\n  %s has nothing\n  %s has %s", name, a.Name, b.Name, text))
		}
	}
	for _, s := range []*Site{a, b} {
		for n := 0; ; n++ {
			v, ok := s.Ledger.versionAt(n)
			if !ok {
				break
			}
			if versionsA[v.key+" "+v.id] == "" {
				all = append(all, fmt.Sprintf("%s %s was acknowledged by %s but is lost", v.key, v.id, s.Name))
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	slices.Sort(all)
	return fmt.Errorf("the sites differ in %d of %d versions, for example: %s", len(all), max(len(versionsA), len(versionsB)), all[0])
}

// describeVersions returns a description of every version on the site, indexed by key and version
// ID.
func (s *Site) describeVersions(ctx context.Context) (map[string]string, error) {
	r := rand.New(rand.NewPCG(0, 3))
	all := map[string]string{}
	var list []minio.ObjectInfo
	err := s.sendWithRetry(ctx, r, func(ctx context.Context, c *minio.Core) error {
		clear(all)
		list = nil
		order := map[string]int{}
		for o := range c.Client.ListObjects(ctx, s.Bucket, minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
			if o.Err != nil {
				return o.Err
			}
			order[o.Key]++
			all[o.Key+" "+o.VersionID] = fmt.Sprintf("place=%d size=%d etag=%s time=%s latest=%t marker=%t", order[o.Key], o.Size, o.ETag, o.LastModified, o.IsLatest, o.IsDeleteMarker)
			if !o.IsDeleteMarker {
				list = append(list, o)
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", s.Name, err)
	}
	var (
		mu     sync.Mutex
		wg     sync.WaitGroup
		failed error
	)
	for n := range readConcurrency {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(n), 4))
			for i := n; i < len(list); i += readConcurrency {
				text, err := s.describeAttributes(ctx, r, &list[i])
				mu.Lock()
				all[list[i].Key+" "+list[i].VersionID] += text
				if err != nil && failed == nil {
					failed = err
				}
				mu.Unlock()
				if err != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	return all, failed
}

// describeAttributes returns a description of a version's headers and tags. These are not included
// in listings.
func (s *Site) describeAttributes(ctx context.Context, r *rand.Rand, o *minio.ObjectInfo) (text string, err error) {
	err = s.sendWithRetry(ctx, r, func(ctx context.Context, c *minio.Core) error {
		info, err := c.StatObject(ctx, s.Bucket, o.Key, minio.StatObjectOptions{VersionID: o.VersionID, Checksum: true})
		if err != nil {
			return err
		}
		set, err := c.GetObjectTagging(ctx, s.Bucket, o.Key, minio.GetObjectTaggingOptions{VersionID: o.VersionID})
		if err != nil {
			return err
		}
		var headers []string
		for _, name := range slices.Sorted(maps.Keys(info.Metadata)) {
			if name != "Date" && name != "X-Amz-Request-Id" && name != "X-Amz-Id-2" && name != "X-Amz-Replication-Status" {
				headers = append(headers, name+"="+strings.Join(info.Metadata[name], ","))
			}
		}
		text = fmt.Sprintf(" tags=%s %s", set, strings.Join(headers, " "))
		if o.IsLatest {
			newest, err := c.StatObject(ctx, s.Bucket, o.Key, minio.StatObjectOptions{})
			if err != nil || newest.VersionID != o.VersionID {
				text += fmt.Sprintf(" %s returns version %q instead: %v", s.Name, newest.VersionID, err)
			}
		}
		if !s.AllowPending && (info.ReplicationStatus == "PENDING" || info.ReplicationStatus == "FAILED") {
			text += " " + s.Name + " reports " + info.ReplicationStatus
		}
		return nil
	})
	if err != nil {
		err = fmt.Errorf("read %s %s from %s: %w", o.Key, o.VersionID, s.Name, err)
	}
	return text, err
}
