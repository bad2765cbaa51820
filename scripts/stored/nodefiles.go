package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"holdfast/scripts/stored/set"
)

// recordStartTokens copies the start tokens of all drives into the manifest.
func recordStartTokens(dir string, s *set.Set) error {
	s.Starts = map[string]set.StartTokens{}
	for _, drive := range slices.Concat(s.Nodes...) {
		start, err := set.ReadStartTokens(filepath.Join(dir, drive))
		if err != nil {
			return err
		}
		if start.Last == "" {
			return fmt.Errorf("the start token of %s was not recorded", drive)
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
