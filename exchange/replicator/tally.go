package replicator

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/bucket/replication"
	"holdfast/internal/kind"
	"holdfast/object"
)

const (
	// tallyTimeLimit is the maximum duration of one Tally call. The caller can resume the count
	// with another call.
	tallyTimeLimit = 15 * time.Second
	// tallyConcurrency is the number of versions that are read concurrently.
	tallyConcurrency = 32
	// maxTallyExamples is the maximum number of failed versions that are listed.
	maxTallyExamples = 20
)

// Tally counts the versions of a bucket by replication status.
type Tally struct {
	Bucket   string `json:"bucket"`
	Total    int64  `json:"total"`    // all versions in the bucket, including delete markers
	Versions int64  `json:"versions"` // versions counted by this call
	Arrived  int64  `json:"arrived"`  // replicated to or received from another store
	Waiting  int64  `json:"waiting"`  // pending
	Failed   int64  `json:"failed"`   // failed permanently
	// SSEC is the number of SSE-C versions. They are also counted under their status.
	SSEC      int64       `json:"sse_c"`
	Uncovered int64       `json:"uncovered"` // objects that match no rule or predate the rules
	Examples  []TallyItem `json:"examples"`  // a sample of the failed versions
	After     string      `json:"after,omitempty"`
}

// TallyItem describes a version that failed to replicate.
type TallyItem struct {
	Key       string `json:"key"`
	VersionID string `json:"version_id"`
	Reason    string `json:"reason"`
}

// Tally counts a bucket's versions by replication status, starting at the first key that sorts
// after the given key. It stops after tallyTimeLimit. The result's After field holds the key to
// resume from, or "" if the count is complete.
func (s *Scanner) Tally(ctx context.Context, bucket, after string) (*Tally, error) {
	u, err := s.cfg.Store.Usage(ctx, bucket)
	if err != nil {
		return nil, err
	}
	t := &Tally{Bucket: bucket, Total: u.Versions + u.DeleteMarkers, Examples: []TallyItem{}}
	at := &Scan{Bucket: bucket, After: after}
	for end := time.Now().Add(tallyTimeLimit); ; {
		page, more, err := s.nextPage(ctx, at)
		if err != nil {
			return nil, err
		}
		if err := s.statEach(ctx, bucket, page, t.add); err != nil {
			return nil, err
		}
		if !more {
			return t, nil
		}
		if time.Now().After(end) {
			t.After = at.After
			return t, nil
		}
	}
}

// statEach reads each version in page that still exists, and passes it to fn. Calls to fn do not
// overlap.
func (s *Scanner) statEach(ctx context.Context, bucket string, page []object.VersionEntry, fn func(*object.VersionEntry, *object.Info)) error {
	var mu sync.Mutex
	g, groupCtx := errgroup.WithContext(ctx)
	for n := range tallyConcurrency {
		g.Go(func() error {
			for at := n; at < len(page) && groupCtx.Err() == nil; at += tallyConcurrency {
				i, err := s.cfg.Store.Stat(groupCtx, bucket, page[at].Key, page[at].VersionID)
				if kind.Is(err, kind.NoSuchVersion) || kind.Is(err, kind.NoSuchKey) { // deleted since it was listed
					continue
				}
				if err != nil && !i.DeleteMarker {
					return err
				}
				mu.Lock()
				fn(&page[at], &i)
				mu.Unlock()
			}
			return nil
		})
	}
	if g.Wait() != nil || ctx.Err() != nil {
		return context.Cause(groupCtx)
	}
	return nil
}

func (t *Tally) add(entry *object.VersionEntry, info *object.Info) {
	t.Versions++
	if info.Sealed {
		t.SSEC++
	}
	switch info.Replication {
	case replication.Completed, replication.Replica:
		t.Arrived++
	case replication.Pending:
		t.Waiting++
	case replication.Failed:
		t.Failed++
		if len(t.Examples) < maxTallyExamples {
			t.Examples = append(t.Examples, TallyItem{entry.Key, entry.VersionID, info.ReplicationError})
		}
	default:
		if !entry.DeleteMarker { // delete markers received from another site have no status
			t.Uncovered++
		}
	}
}
