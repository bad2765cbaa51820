package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/targets"
	"holdfast/scripts/faults/receivers"
)

// reportedStatus holds the status that the server reports for its targets.
type reportedStatus struct {
	errors map[string]string // last error, by target
}

// versionsToCheck is the number of recent versions of each key whose replication status is checked
// in each poll.
const versionsToCheck = 2

// checkStatus fetches the target status through the admin API, the metrics and the S3 API, and
// compares it with what the targets have received. Every acknowledged change must be either
// delivered or reported as pending.
func (t *deliveryTest) checkStatus(ctx context.Context) (*reportedStatus, error) {
	began, before := time.Now(), t.ledger.ChangesByKey()
	c, err := t.srv.client()
	if err != nil {
		return nil, err
	}
	// The "target status" and "replication status" commands use this endpoint.
	out, err := callAdminAPI(ctx, c, rootCredentials(), http.MethodGet, t.srv.address, "targets")
	if err != nil {
		return nil, err // the status must be available even when a target is failing
	}
	var all []targets.Status
	if err := json.Unmarshal(out, &all); err != nil {
		return nil, err
	}
	code, metrics := t.srv.fetch("/-/metrics")
	if code != http.StatusOK {
		return nil, fmt.Errorf("/-/metrics returned HTTP %d", code)
	}
	status, err := t.replicationStatuses(ctx, before)
	if err != nil {
		return nil, err
	}
	s, wrong := &reportedStatus{errors: map[string]string{}}, []error(nil)
	for _, p := range t.destinations {
		at := slices.IndexFunc(all, func(one targets.Status) bool { return one.Name == p.name })
		if at < 0 {
			return nil, fmt.Errorf("target %s is missing from the status", p.name)
		}
		s.errors[p.name] = all[at].LastError
		missing, err := p.missingChanges(ctx, before)
		if err != nil {
			return nil, err
		}
		if p.newestOnly { // a newer change supersedes the event
			missing = slices.DeleteFunc(missing, func(c receivers.Change) bool {
				return status[c.Version] == "FAILED" || len(t.ledger.ChangesAfter(c)) > 0
			})
		}
		if len(missing) == 0 {
			continue
		}
		t.backlogSeen[p.name]++
		for _, c := range missing {
			if (p.allKeys || p.newestOnly) && status[c.Version] == "COMPLETED" && c.Event == receivers.Put {
				wrong = append(wrong, fmt.Errorf("target %s %s: change %s is marked COMPLETED but was not delivered", p.name, p.describeMode(), c))
			}
		}
		mismatch := func(what string) {
			wrong = append(wrong, fmt.Errorf("target %s %s: %s despite %d undelivered changes (for example, %s)", p.name, p.describeMode(), what, len(missing), missing[0]))
		}
		oldest := slices.MinFunc(missing, func(a, b receivers.Change) int { return a.Acked.Compare(b.Acked) })
		// This is a lower bound on the lag, because a change is applied before it is acknowledged.
		lag := began.Sub(oldest.Acked).Truncate(time.Second)
		if all[at].Backlog == 0 {
			mismatch("its status shows no backlog")
		}
		if sumMetric(metrics, fmt.Sprintf("holdfast_events_backlog{target=%q}", p.name)) == 0 {
			mismatch("its backlog metric is 0")
		}
		if told := time.Duration(all[at].BacklogSeconds) * time.Second; told < lag {
			mismatch(fmt.Sprintf("its status shows a lag of %s instead of %s", told, lag))
		}
		if told := sumMetric(metrics, fmt.Sprintf("holdfast_events_backlog_seconds{target=%q}", p.name)); told >= 0 && told < lag.Seconds() {
			mismatch(fmt.Sprintf("its metric shows a lag of %.1f s instead of %s", told, lag))
		}
	}
	return s, errors.Join(wrong...)
}

// replicationStatuses returns the replication status of each key's newest versions, by version ID.
func (t *deliveryTest) replicationStatuses(ctx context.Context, changesByKey map[string][]receivers.Change) (map[string]string, error) {
	status := map[string]string{}
	for _, changes := range changesByKey {
		left := versionsToCheck
		for i := len(changes) - 1; i >= 0 && left > 0; i-- {
			if changes[i].Event != receivers.Put {
				continue
			}
			left--
			info, err := t.srv.fronts.All()[0].Core().StatObject(ctx, sourceBucket, changes[i].Key, minio.StatObjectOptions{VersionID: changes[i].Version})
			if err != nil {
				return nil, fmt.Errorf("stat %s: %w", changes[i], err)
			}
			switch s := info.ReplicationStatus; {
			// FAILED is valid only for the third-party store, which can reject a version
			// permanently.
			case s == "COMPLETED", s == "PENDING", s == "FAILED" && strings.HasPrefix(changes[i].Key, storeName+"/"):
				status[changes[i].Version] = s
			default:
				return nil, fmt.Errorf("%s has unexpected replication status %q", changes[i], s)
			}
		}
	}
	return status, nil
}

// startTargetTests sends a test event to each target in the background. The caller must call finish
// before changing the mode of any target. The finish function cancels any unfinished tests. It
// returns an error if the test succeeded for a broken target or failed for a healthy target.
func (t *deliveryTest) startTargetTests(ctx context.Context) (finish func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var (
		all   sync.WaitGroup
		mu    sync.Mutex
		wrong error
	)
	for _, p := range t.destinations {
		// Skip slow targets. Also skip replication targets that are out of space, because the test
		// writes nothing and would succeed.
		if p.mode == receivers.Slow || (p.allKeys || p.newestOnly) && p.mode == receivers.Full {
			continue
		}
		all.Go(func() {
			c, err := t.srv.client()
			if err == nil {
				_, err = callAdminAPI(ctx, c, rootCredentials(), http.MethodPost, t.srv.address, "targets/test?target="+url.QueryEscape(p.name))
			}
			if ctx.Err() != nil || (err == nil) == (p.mode == receivers.Healthy) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			wrong = errors.Join(wrong, fmt.Errorf("unexpected connection test result (target %s %s): %v", p.name, p.describeMode(), err))
		})
	}
	return func() error { cancel(); all.Wait(); return wrong }
}
