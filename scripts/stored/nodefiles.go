package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/scripts/stored/set"
)

// startTokenTimeout is the maximum time to wait for the nodes to record their start tokens. Each
// node does so 30 s after it starts.
const startTokenTimeout = 2 * time.Minute

// awaitStartTokens waits until the system group has recorded the start token of every drive.
func awaitStartTokens(ctx context.Context, dir string, s *set.Set) error {
	ctx, cancel := context.WithTimeout(ctx, startTokenTimeout)
	defer cancel()
	for _, drive := range slices.Concat(s.Nodes...) {
		for {
			start, err := set.ReadStartTokens(filepath.Join(dir, drive))
			if err != nil {
				return err
			}
			if start.Last != "" {
				break
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("the start token of %s was not recorded: %w", drive, ctx.Err())
			case <-time.After(200 * time.Millisecond):
			}
		}
	}
	return nil
}

// recordStartTokens copies the start tokens of all drives into the manifest.
func recordStartTokens(dir string, s *set.Set) error {
	s.Starts = map[string]set.StartTokens{}
	for _, drive := range slices.Concat(s.Nodes...) {
		start, err := set.ReadStartTokens(filepath.Join(dir, drive))
		if err != nil {
			return err
		}
		if len(start.Next) == 0 {
			return fmt.Errorf("start token of %s expired during setup; retry on a less busy machine", drive)
		}
		s.Starts[drive] = start
	}
	return nil
}

// recordAuditLineCounts counts the lines in each node's audit log and stores the counts in the
// manifest.
func recordAuditLineCounts(dir string, s *set.Set) error {
	for n := range s.Nodes {
		files, err := s.AuditFiles(dir, n)
		if err != nil {
			return err
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			s.AuditLines[n] += bytes.Count(text, []byte("\n"))
		}
	}
	return nil
}
