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
	"time"

	"holdfast/cluster/operate"
	"holdfast/scripts/faults/limit"
)

// What a drive keeps besides shards: both are replaced while the node runs, and its replicas rebuilt.
const (
	tablesDir = "badger"
	raftDir   = "raft"
)

// healLimit is how long a node may take to find damage, once it was told to scrub, and to heal it.
const healLimit = 60 * time.Second

// damaged flips a bit in a table, and then in the raft log, of a drive under the running load, and has the cluster
// scrub. The node is to heal from its peers while requests go on, without a restart.
func (s *scene) damaged(m *member) scenario {
	title := "damage " + m.host.Name
	return scenario{title, func(ctx context.Context) error {
		if err := s.withTables(ctx, m); err != nil {
			return err
		}
		return s.play(ctx, title, act{strike: func(ctx context.Context) error {
			for _, dir := range []string{tablesDir, raftDir} {
				if err := s.damage(ctx, title, m, dir); err != nil {
					s.note(title, err.Error())
					return ctx.Err()
				}
			}
			return nil
		}})
	}}
}

// withTables has the drive of a node write tables, which it does at the latest when it stops.
func (s *scene) withTables(ctx context.Context, m *member) error {
	if tables, _ := filepath.Glob(filepath.Join(m.drives[0], tablesDir, "*.sst")); len(tables) > 0 {
		return nil
	}
	if err := m.stop(); err != nil {
		return err
	}
	if err := m.start(ctx); err != nil {
		return err
	}
	return s.fleet.whole(ctx, wholeLimit)
}

// damage flips a bit of a file in a directory of a drive, and waits until the drive is healed and the cluster
// whole. A file that vanishes before it was read damages nothing: then it takes another.
func (s *scene) damage(ctx context.Context, title string, m *member, dir string) error {
	for range 3 {
		before, err := s.fleet.status(ctx)
		if err != nil {
			return err
		}
		path, err := s.flipIn(m.drives[0], dir)
		if err != nil {
			return err
		}
		flipped, err := os.Stat(filepath.Dir(path))
		if err != nil {
			return err
		}
		begin, process := time.Now(), m.cmd.Process.Pid
		found, err := s.healed(ctx, m, before.Healed, path)
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		healed := time.Since(begin)
		if err := s.fleet.whole(ctx, wholeLimit); err != nil {
			return err
		}
		aside, err := os.Stat(filepath.Join(m.drives[0], dir+".damaged"))
		if err != nil || !os.SameFile(flipped, aside) || !m.running() || m.cmd.Process.Pid != process {
			return fmt.Errorf("%s was flipped, and the %s of that drive was not replaced by the running node (%v)", path, dir, err)
		}
		rebuilt, err := s.rebuilt(begin, driveAt(before, m.drives[0]))
		if err != nil {
			return err
		}
		if rebuilt == 0 && dir == raftDir { // tables may be made anew from a log that has everything
			return fmt.Errorf("after a flip in %s no replica of the drive was rebuilt", path)
		}
		s.say("%s: %s flipped; healed after %s, %d replicas rebuilt from others, all whole after %s", title,
			filepath.Base(path), healed.Round(100*time.Millisecond), rebuilt, time.Since(begin).Round(100*time.Millisecond))
		return nil
	}
	return fmt.Errorf("three files in %s of %s vanished after a flip", dir, m.host.Name)
}

// driveAt is the ID of the drive of a path.
func driveAt(status *operate.Status, path string) string {
	for i := range status.Drives {
		if d := &status.Drives[i]; d.Alive && d.Path == path {
			return d.ID
		}
	}
	return ""
}

// flipIn flips a bit of a table, or of a record of the raft log.
func (s *scene) flipIn(drive, dir string) (path string, err error) {
	var off int64
	if dir == tablesDir {
		path, off, err = tableByte(s.rand, drive)
	} else {
		path, off, err = raftByte(s.rand, drive)
	}
	if err != nil {
		return "", err
	}
	return path, flipBit(path, off, s.rand.IntN(8))
}

// healed has the cluster scrub, again and again, for a scrub that is under way may have passed the place, and waits
// until one more drive was healed; false if the file is not there any more, and nothing was found.
func (s *scene) healed(ctx context.Context, m *member, before int64, path string) (bool, error) {
	start, timeout := time.Now(), limit.Relaxed(healLimit)
	for {
		if _, err := call(ctx, m.front.HTTP(), root(), http.MethodPost, m.address(), "scrub"); err != nil {
			return false, err
		}
		now, err := s.fleet.status(ctx)
		switch {
		case err == nil && now.Healed == before+1:
			return true, nil
		case err == nil && now.Healed > before:
			return false, fmt.Errorf("%d drives were healed after a flip in %s", now.Healed-before, path)
		}
		if waited := time.Since(start); waited > healLimit {
			if _, errStat := os.Stat(path); err == nil && errors.Is(errStat, os.ErrNotExist) {
				return false, nil
			}
			if waited > timeout {
				return false, fmt.Errorf("%s was flipped, and nothing was healed within %s (%v)", path, timeout, err)
			}
		}
		if err := pauseFor(ctx, 200*time.Millisecond); err != nil {
			return false, err
		}
	}
}

// rebuilt counts, in the logs of all nodes, the replicas of a drive that were rebuilt since begin: there, or elsewhere.
func (s *scene) rebuilt(begin time.Time, drive string) (n int, err error) {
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
			if json.Unmarshal(lines.Bytes(), &l) == nil && l.Message == "a metadata replica was rebuilt" && l.From == drive && !l.Time.Before(begin) {
				n++
			}
		}
		if err := lines.Err(); err != nil {
			return 0, fmt.Errorf("read %s: %w", other.logPath(), err)
		}
	}
	return n, nil
}
