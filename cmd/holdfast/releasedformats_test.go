//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/audit"
	"holdfast/internal/testsupport/servertest"
	"holdfast/scripts/stored/set"
)

// The checks in this file are part of TestReleasedDataOpens. Each skips sets that predate its
// format.

// checkReleasedLevel verifies that the cluster has not fallen below the release's protocol level.
func checkReleasedLevel(ctx context.Context, s *set.Set, c *set.Client) error {
	level, err := c.ProtocolLevel(ctx)
	if err == nil && level < s.Level {
		err = fmt.Errorf("protocol level is %d, want at least %d", level, s.Level)
	}
	return err
}

// checkReleasedStarts verifies start.json after the first start of the current version. If the server
// could not parse the release's file or match its tokens, it would mark the drive as having lost shards.
func checkReleasedStarts(s *set.Set, dir string) error {
	var errs []error
	for drive, old := range s.Starts {
		got, err := set.ReadStartTokens(filepath.Join(dir, drive))
		switch _, notMarked := os.Stat(filepath.Join(dir, drive, "lost-shards")); {
		case err != nil:
			errs = append(errs, err)
		case notMarked == nil:
			errs = append(errs, fmt.Errorf("%s: the tokens %+v were mistaken for a restored drive", drive, old))
		case got.Last == old.Last && slices.Equal(got.Next, old.Next):
			errs = append(errs, fmt.Errorf("%s: start.json has %+v, want a new token", drive, got))
		}
	}
	return errors.Join(errs...)
}

// checkReleasedAudit verifies that the audit files of each node form one unbroken chain. If
// continued is set, this version has run and must have appended to the release's chain.
func checkReleasedAudit(t *testing.T, s *set.Set, dir string, continued bool) {
	t.Helper()
	for n, released := range s.AuditLines {
		files, err := s.AuditFiles(dir, n)
		if err != nil {
			t.Fatal(err)
		}
		reports, err := audit.Verify(files)
		if err != nil || len(reports) != 1 {
			t.Fatalf("%s: got %d audit chains, want 1; error: %v", s.NodeDir(n), len(reports), err)
		}
		r, crashes := reports[0], 0
		if continued && s.Killed {
			crashes = 1
		}
		if len(r.Faults) > 0 || r.Lost > 0 || r.First != 1 || r.Last != r.Lines || len(r.Crashes) != crashes {
			t.Errorf("%s: want a complete audit chain with %d crashes, got %+v", s.NodeDir(n), crashes, r)
		}
		if added := int(r.Lines) - released; added < 0 || (added > 0) != continued { //nolint:gosec // a few thousand lines
			t.Errorf("%s: the audit log has %d lines, the release wrote %d (continued: %t)", s.NodeDir(n), r.Lines, released, continued)
		}
	}
}

// checkReleasedAccessLog verifies that the release's logging setting still delivers logs. It sends
// requests with long URIs, because a full log object is delivered without the two-minute delay.
func checkReleasedAccessLog(ctx context.Context, s *set.Set, c *set.Client) error {
	l := s.AccessLog
	if l == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, servertest.Timeout)
	defer cancel()
	const key = "requested-after-the-upgrade"
	logged := set.Request{As: set.Root, Method: "HEAD", Target: set.ObjectTarget(l.Bucket, key, "", "padding="+strings.Repeat("x", 7000))}
	for {
		for range 100 {
			if _, err := c.Do(ctx, logged); err != nil {
				return fmt.Errorf("no access log of %s was delivered to %s: %w", l.Bucket, l.Target, err)
			}
		}
		if found, err := accessLogContains(ctx, c, l, key); found || err != nil {
			return err
		}
	}
}

// accessLogContains reports whether any delivered log object contains text.
func accessLogContains(ctx context.Context, c *set.Client, l *set.AccessLog, text string) (bool, error) {
	list, err := c.Do(ctx, set.Request{As: set.Root, Method: "GET", Target: "/" + l.Target})
	if err != nil {
		return false, err
	}
	fields, err := list.Fields()
	if err != nil {
		return false, err
	}
	for _, field := range fields {
		name, ok := strings.CutPrefix(field, "ListBucketResult/Contents/Key="+l.Prefix)
		if !ok {
			continue
		}
		r, err := c.Do(ctx, set.Request{As: set.Root, Method: "GET", Target: set.ObjectTarget(l.Target, l.Prefix+name, "")})
		if err != nil {
			return false, err
		}
		if r.Status == http.StatusOK && strings.Contains(string(r.Body), text) {
			return true, nil
		}
	}
	return false, nil
}
