package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/cluster/operations"
	"holdfast/scripts/faults/limit"
)

// The metadata directories of a drive. If either directory is corrupt, the running node replaces it
// and rebuilds the drive's replicas.
const (
	tablesDir = "badger"
	raftDir   = "raft"
)

// healTimeout is how long a node may take to detect and repair corruption after a scrub is
// requested.
const healTimeout = 60 * time.Second

// corruptionScenario returns a scenario that flips a bit in one of a drive's database tables, and
// then a bit in its Raft log. It triggers a scrub after each flip. The node must restore the
// metadata from its peers while it is under load, and without a restart.
func (s *scenarioRunner) corruptionScenario(m *member) scenario {
	title := "damage " + m.host.Name
	return scenario{title, func(ctx context.Context) error {
		return s.runScenario(ctx, title, faultPlan{inject: func(ctx context.Context) error {
			for _, dir := range []string{tablesDir, raftDir} {
				if err := s.corruptAndHeal(ctx, title, m, dir); err != nil {
					s.recordFailure(title, err.Error())
					return ctx.Err()
				}
			}
			return nil
		}})
	}}
}

// corruptAndHeal flips a bit in a file in the given drive directory, and waits until the drive is
// healed and redundancy is restored. If the file is deleted before the corruption is detected, it
// tries another file.
func (s *scenarioRunner) corruptAndHeal(ctx context.Context, title string, m *member, dir string) error {
	for range 3 {
		before, err := s.fleet.status(ctx)
		if err != nil {
			return err
		}
		path, err := s.flipMetadataBit(m.drives[0], dir)
		if err != nil {
			return err
		}
		flipped, err := os.Stat(filepath.Dir(path))
		if err != nil {
			return err
		}
		begin, process := time.Now(), m.cmd.Process.Pid
		found, err := s.scrubUntilHealed(ctx, m, before.RepairedDrives, path)
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		healed := time.Since(begin)
		if err := s.fleet.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
			return err
		}
		if !isSetAside(filepath.Dir(path), flipped) || !m.isRunning() || m.cmd.Process.Pid != process {
			return fmt.Errorf("%s was corrupted, but the %s directory was not replaced", path, dir)
		}
		rebuilt, err := s.countRebuiltReplicas(begin, driveIDByPath(before, m.drives[0]))
		if err != nil {
			return err
		}
		if rebuilt == 0 && dir == raftDir { // tables can be rebuilt locally from a complete log
			return fmt.Errorf("no replica of the drive was rebuilt after corrupting %s", path)
		}
		s.logf("%s: corrupted %s; healed after %s, %d replicas rebuilt from peers, full redundancy after %s", title,
			filepath.Base(path), healed.Round(100*time.Millisecond), rebuilt, time.Since(begin).Round(100*time.Millisecond))
		return nil
	}
	return fmt.Errorf("cannot test corruption in %s on %s: the corrupted file was deleted before detection in all 3 attempts", dir, m.host.Name)
}

// isSetAside reports whether the directory that was at path now has one of the ".damaged" names.
func isSetAside(path string, dir os.FileInfo) bool {
	names, _ := filepath.Glob(path + ".damaged*")
	return slices.ContainsFunc(names, func(name string) bool {
		aside, err := os.Stat(name)
		return err == nil && os.SameFile(dir, aside)
	})
}

// driveIDByPath returns the ID of the live drive at path, or "" if there is none.
func driveIDByPath(status *operations.Status, path string) string {
	for i := range status.Drives {
		if d := &status.Drives[i]; d.Alive && d.Path == path {
			return d.ID
		}
	}
	return ""
}

// flipMetadataBit flips a random bit in a table or in a Raft log record, and returns the file's
// path.
func (s *scenarioRunner) flipMetadataBit(drive, dir string) (path string, err error) {
	var off int64
	if dir == tablesDir {
		path, off, err = randomTableByte(s.rand, drive)
	} else {
		path, off, err = randomRaftByte(s.rand, drive)
	}
	if err != nil {
		return "", err
	}
	return path, flipBit(path, off, s.rand.IntN(8))
}

// scrubUntilHealed waits until the cluster's count of healed drives exceeds healedBefore. It
// requests scrubs repeatedly, because a scrub in progress may already have passed the corrupt byte.
// It returns false if the file at path was deleted before the corruption was detected.
func (s *scenarioRunner) scrubUntilHealed(ctx context.Context, m *member, healedBefore int64, path string) (bool, error) {
	start, timeout := time.Now(), limit.Relaxed(healTimeout)
	for {
		if _, err := callAdminAPI(ctx, m.front.HTTPClient(), rootCredentials(), http.MethodPost, m.address(), "scrub"); err != nil {
			return false, err
		}
		now, err := s.fleet.status(ctx)
		switch {
		case err == nil && now.RepairedDrives == healedBefore+1:
			return true, nil
		case err == nil && now.RepairedDrives > healedBefore:
			return false, fmt.Errorf("%d drives were healed after corrupting %s, want 1", now.RepairedDrives-healedBefore, path)
		}
		if waited := time.Since(start); waited > healTimeout {
			if _, errStat := os.Stat(path); err == nil && errors.Is(errStat, os.ErrNotExist) {
				return false, nil
			}
			if waited > timeout {
				return false, fmt.Errorf("corruption of %s was not repaired within %s (last error: %v)", path, timeout, err)
			}
		}
		if err := sleep(ctx, 200*time.Millisecond); err != nil {
			return false, err
		}
	}
}

// countRebuiltReplicas searches the logs of all nodes and counts the replicas of the given drive
// that have been rebuilt since the given time. A replica counts regardless of the drive on which it
// was rebuilt.
func (s *scenarioRunner) countRebuiltReplicas(since time.Time, driveID string) (n int, err error) {
	for _, other := range s.fleet.members {
		f, err := os.Open(other.logPath())
		if err != nil {
			return 0, err
		}
		defer f.Close()
		lines := bufio.NewScanner(f)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			var l struct {
				Time    time.Time `json:"time"`
				Message string    `json:"msg"`
				From    string
			}
			if json.Unmarshal(lines.Bytes(), &l) == nil && l.Message == "a metadata replica was rebuilt" && l.From == driveID && !l.Time.Before(since) {
				n++
			}
		}
		if err := lines.Err(); err != nil {
			return 0, fmt.Errorf("read %s: %w", other.logPath(), err)
		}
	}
	return n, nil
}
