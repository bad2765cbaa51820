// Package restore performs a point-in-time restore of a bucket through the S3 API. It never deletes
// data. An object that has changed gets a new version that shares the data of the old version. An
// object that did not exist at the restore time gets a delete marker.
package restore

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/bucket/lifecycle"
	"holdfast/exchange/client"
	"holdfast/internal/wait"
	"holdfast/seal"
)

const (
	// retryTimeout is how long to keep retrying a request if none of the nodes respond.
	retryTimeout = 2 * time.Minute
	// minBackoff and maxBackoff limit the delay between retries.
	minBackoff, maxBackoff = 100 * time.Millisecond, 10 * time.Second
	// maxConsecutiveTimeouts is the number of consecutive objects whose requests may time out
	// before the restore is aborted.
	maxConsecutiveTimeouts = 3
	// maxProblems limits the length of the failure list and the note list in a Report. It does not
	// affect the Report's counters.
	maxProblems = 100
)

// Config configures a restore.
type Config struct {
	// Nodes holds clients for the nodes of one cluster. If a node does not respond, the next is
	// tried. Required.
	Nodes []*client.Client
	// Bucket must have versioning enabled. Only keys that start with Prefix are restored.
	Bucket, Prefix string
	// RestoreTime is the time to restore to. Stores report times in whole seconds, so versions
	// written during that second are included.
	RestoreTime time.Time
	// KeepNew keeps objects that did not exist at the restore time.
	KeepNew bool
	// DryRun reports what would change without modifying anything.
	DryRun bool
	// CustomerKeys holds the keys to try for SSE-C objects. If the bucket no longer accepts the key
	// of a version for writes, its copy gets the first of these keys that is registered and active.
	CustomerKeys []*seal.CustomerKey
	// Concurrency is the number of objects processed concurrently. Required.
	Concurrency int
	// Now returns the current time. Required.
	Now func() time.Time
	// Progress, if not nil, is called after each object, from multiple goroutines.
	Progress func(Report)
}

// Report counts the objects of a restore by outcome.
type Report struct {
	RestoreTime time.Time `json:"restore_time"`   // in UTC
	Objects     int64     `json:"objects"`        // objects examined, including deleted ones
	Unchanged   int64     `json:"unchanged"`      // already in the wanted state
	Restored    int64     `json:"restored"`       // restored to their earlier content
	Bytes       int64     `json:"restored_bytes"` // total size of the restored objects
	Deleted     int64     `json:"deleted"`        // did not exist at the restore time and got a delete marker
	Kept        int64     `json:"kept"`           // did not exist at the restore time but were kept because of KeepNew
	Failed      int64     `json:"failed"`
	Problems    []Problem `json:"problems"` // the first maxProblems failures
	Noted       int64     `json:"noted"`    // restored or deleted with a caveat
	Notes       []Problem `json:"notes"`    // the first maxProblems caveats
}

// addNote records a caveat about an object that was restored or deleted.
func (r *Report) addNote(key, reason string) {
	r.Noted++
	if len(r.Notes) < maxProblems {
		r.Notes = append(r.Notes, Problem{key, reason})
	}
}

// Problem describes an object that was not restored, or was restored with a caveat.
type Problem struct {
	Key    string `json:"key"`
	Reason string `json:"reason"`
}

type restorer struct {
	cfg                 Config
	expiryRules         []lifecycle.Rule // enabled rules that delete noncurrent versions
	keys                writeKeys
	stop                context.CancelCauseFunc
	node                atomic.Int64 // index of the node to use, modulo len(cfg.Nodes)
	consecutiveTimeouts atomic.Int64 // number of consecutive objects for which no node responded

	mu     sync.Mutex
	report Report
}

// Run restores a bucket. If it fails, the changes made so far remain in effect, and calling Run
// again completes the restore.
func Run(ctx context.Context, cfg Config) (Report, error) {
	cfg.RestoreTime = cfg.RestoreTime.Truncate(time.Second)
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := &restorer{cfg: cfg, stop: stop, report: Report{RestoreTime: cfg.RestoreTime.UTC(), Problems: []Problem{}, Notes: []Problem{}}}
	if err := r.checkBucket(ctx); err != nil {
		return r.report, err
	}
	if err := r.loadWriteKeys(ctx); err != nil {
		return r.report, err
	}
	var all errgroup.Group
	all.SetLimit(cfg.Concurrency)
	err := r.walkObjects(ctx, func(versions []client.Version) error {
		all.Go(func() error {
			if ctx.Err() == nil {
				r.restoreObject(ctx, versions)
			}
			return nil
		})
		return ctx.Err()
	})
	_ = all.Wait()
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	if err == nil && r.report.Objects == 0 && cfg.Prefix != "" {
		err = noMatchError(cfg.Bucket, cfg.Prefix)
	}
	return r.report, err
}

// noMatchError returns the error for a prefix that matches no version or delete marker.
func noMatchError(bucket, prefix string) error {
	hint := ""
	switch {
	case strings.ContainsAny(prefix, "*?"):
		hint = "; wildcards are not supported"
	case strings.HasPrefix(prefix, "/"):
		hint = "; omit the leading slash"
	case strings.HasPrefix(strings.TrimPrefix(prefix, "s3://"), bucket+"/"):
		hint = "; omit the bucket name"
	}
	return fmt.Errorf("no object in bucket %s has the prefix %q%s", bucket, prefix, hint)
}

// BucketCreationTime returns the time at which the bucket was created. It returns the zero time if
// ListBuckets does not show the bucket to the caller.
func BucketCreationTime(ctx context.Context, cfg Config) (time.Time, error) {
	var list struct {
		Buckets []struct {
			Name         string
			CreationDate time.Time
		} `xml:"Buckets>Bucket"`
	}
	// An exact match sorts first.
	text, err := (&restorer{cfg: cfg}).getDocument(ctx, "", "", url.Values{"prefix": {cfg.Bucket}, "max-buckets": {"1"}})
	if err == nil {
		err = xml.Unmarshal(text, &list)
	}
	switch {
	case err != nil && !client.IsCode(err, "AccessDenied"):
		return time.Time{}, fmt.Errorf("listing buckets: %w", err)
	case len(list.Buckets) == 0 || list.Buckets[0].Name != cfg.Bucket:
		return time.Time{}, nil
	}
	return list.Buckets[0].CreationDate, nil
}

// Count returns the number of objects that Run would examine.
func Count(ctx context.Context, cfg Config) (n int64, err error) {
	r := &restorer{cfg: cfg}
	return n, r.walkObjects(ctx, func([]client.Version) error {
		n++
		if cfg.Progress != nil {
			cfg.Progress(Report{Objects: n})
		}
		return ctx.Err()
	})
}

// walkObjects calls fn with the versions of each object. If a node fails during the listing, it
// continues on another node.
func (r *restorer) walkObjects(ctx context.Context, fn func([]client.Version) error) (err error) {
	after := ""
	for before, first := "", true; first || errors.Is(err, client.ErrUnavailable) && after != before; first = false {
		before = after
		err = r.withFailover(ctx, func(c *client.Client) error {
			return c.WalkVersions(ctx, r.cfg.Bucket, r.cfg.Prefix, after, func(versions []client.Version) error {
				after = versions[0].Key
				return fn(versions)
			})
		})
	}
	return err
}

// checkBucket verifies that versioning is enabled, because otherwise a restore would overwrite
// current versions. It then loads the lifecycle rules.
func (r *restorer) checkBucket(ctx context.Context) error {
	var v struct{ Status string }
	text, err := r.getDocument(ctx, r.cfg.Bucket, "", url.Values{"versioning": {""}})
	if err == nil {
		err = xml.Unmarshal(text, &v)
	}
	switch {
	case err != nil:
		return fmt.Errorf("reading the versioning status of bucket %s: %w", r.cfg.Bucket, err)
	case v.Status == "":
		return fmt.Errorf("bucket %s is not versioned, so it has no earlier versions", r.cfg.Bucket)
	case v.Status != "Enabled":
		return errSuspended
	}
	return r.loadLifecycleRules(ctx)
}

var errSuspended = errors.New("cannot restore while bucket versioning is suspended (objects would be permanently overwritten); enable versioning first")

// loadLifecycleRules reads the bucket's lifecycle rules to determine how soon they can delete a
// noncurrent version.
func (r *restorer) loadLifecycleRules(ctx context.Context) error {
	text, err := r.getDocument(ctx, r.cfg.Bucket, "", url.Values{"lifecycle": {""}})
	if client.IsCode(err, "NoSuchLifecycleConfiguration") {
		return nil
	}
	if err == nil {
		err = r.parseLifecycleRules(text)
	}
	if err != nil {
		return fmt.Errorf("reading the lifecycle rules of bucket %s: %w", r.cfg.Bucket, err)
	}
	return nil
}

func (r *restorer) parseLifecycleRules(text []byte) error {
	config, err := lifecycle.Parse(string(text))
	if err != nil {
		return err
	}
	r.expiryRules = slices.DeleteFunc(config.Rules, func(rule lifecycle.Rule) bool { return !rule.Enabled || rule.NoncurrentDays <= 0 })
	return nil
}

// getDocument sends a GET request with failover, and returns the response body.
func (r *restorer) getDocument(ctx context.Context, bucket, key string, query url.Values) (text []byte, err error) {
	err = r.withFailover(ctx, func(c *client.Client) (err error) {
		text, err = c.DoDocument(ctx, http.MethodGet, bucket, key, query, nil)
		return err
	})
	return text, err
}

// mayHaveExpired reports whether a lifecycle rule may have deleted the version that was replaced by
// successor. If onlyFiltered is set, it considers only rules with a tag or size filter.
func (r *restorer) mayHaveExpired(successor *client.Version, onlyFiltered bool) bool {
	return slices.ContainsFunc(r.expiryRules, func(rule lifecycle.Rule) bool {
		f := &rule.Filter
		filtered := len(f.Tags) > 0 || f.HasSizeLimit()
		days := r.cfg.Now().Sub(successor.Modified).Hours() / 24
		return f.MatchesKey(successor.Key) && (filtered || !onlyFiltered) && days > float64(rule.NoncurrentDays)
	})
}

// withFailover calls fn with one node after another until a node responds or retryTimeout has
// elapsed.
func (r *restorer) withFailover(ctx context.Context, fn func(*client.Client) error) error {
	var until time.Time // deadline, set at the first failure
	for attempt := 1; ; attempt++ {
		n := r.node.Load()
		err := fn(r.cfg.Nodes[int(n)%len(r.cfg.Nodes)])
		if !errors.Is(err, client.ErrUnavailable) || !until.IsZero() && time.Now().After(until) {
			return err
		}
		if until.IsZero() {
			until = time.Now().Add(retryTimeout)
		}
		r.node.CompareAndSwap(n, n+1)
		if wait.Sleep(ctx, wait.Backoff(attempt, minBackoff, maxBackoff)) != nil {
			return err
		}
	}
}

// checkNewVersion aborts the restore if a successful write did not create a new version. That means
// that versioning has been suspended, and that the write has overwritten an object.
func (r *restorer) checkNewVersion(version string, err error) error {
	if err == nil && (version == "" || version == client.NullVersion) {
		r.stop(errSuspended)
		return errSuspended
	}
	return err
}

// recordObject counts one object, calls the update function on the report, and then calls the
// Progress callback.
func (r *restorer) recordObject(update func(*Report)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Objects++
	update(&r.report)
	if r.cfg.Progress != nil {
		r.cfg.Progress(r.report)
	}
}

func (r *restorer) recordFailure(key string, err error) {
	r.recordObject(func(n *Report) {
		n.Failed++
		if len(n.Problems) < maxProblems {
			n.Problems = append(n.Problems, Problem{key, err.Error()})
		}
	})
}
