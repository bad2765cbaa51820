package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
)

// leaderLogEntry is the log line that a node writes when one of its replicas becomes the leader of
// a group.
type leaderLogEntry struct {
	Message string `json:"msg"`
	Group   uint32 `json:"group"`
	Term    uint64 `json:"term"`
	RaftID  uint64 `json:"raft_id"`
	Drive   string `json:"drive"`
}

const leaderMessage = "a replica leads its group"

// checkOneLeaderPerTerm reads the complete logs of all nodes and checks that no group had two
// leaders in the same term.
func (s *scenarioRunner) checkOneLeaderPerTerm() error {
	type term struct {
		group uint32
		term  uint64
	}
	leaders := map[term]leaderLogEntry{}
	highest := uint64(0)
	for _, m := range s.fleet.allCreated {
		f, err := os.Open(m.logPath())
		if err != nil {
			return err
		}
		defer f.Close()
		lines := bufio.NewScanner(f)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			var r leaderLogEntry
			if json.Unmarshal(lines.Bytes(), &r) != nil || r.Message != leaderMessage {
				continue
			}
			t := term{r.Group, r.Term}
			if other, twice := leaders[t]; twice && other != r {
				return fmt.Errorf("group %d has two leaders in term %d: replica %d (drive %s) and replica %d (drive %s)", r.Group, r.Term, r.RaftID, r.Drive, other.RaftID, other.Drive)
			}
			leaders[t], highest = r, max(highest, r.Term)
		}
		if err := lines.Err(); err != nil {
			return fmt.Errorf("read %s: %w", m.logPath(), err)
		}
	}
	if len(leaders) == 0 {
		return fmt.Errorf("no log contains the leader election message %q", leaderMessage)
	}
	s.logf("leaders: each of %d terms across all groups had a single leader; the highest term is %d", len(leaders), highest)
	return nil
}
