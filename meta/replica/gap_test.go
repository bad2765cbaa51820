package replica_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/replicatest"
	"holdfast/meta/raftlog"
	"holdfast/meta/replica"
	"holdfast/node/drive/log"
)

// skipRecord hides the first record that contains a command from every replay of a drive's log.
func skipRecord(h *replica.DriveHandle, command string) {
	open := h.OpenLog
	h.ResumeLog = nil
	h.OpenLog = func(replay raftlog.Replay) (raftlog.Log, error) {
		skipped := false
		return open(func(p log.Pos, kind uint8, payload []byte) error {
			if !skipped && bytes.Contains(payload, []byte(command)) {
				skipped = true
				return nil
			}
			return replay(p, kind, payload)
		})
	}
}

// writeTail creates a group whose logs end with two entries that no KV has flushed.
func writeTail(t *testing.T, voters int) []*replicatest.Drive {
	drives := testDrives(voters)
	cfg := testConfig(t, 1, drives...)
	cfg.Bootstrap = newBootstrap(voters, drives)
	h := mustOpen(t, cfg)
	for _, value := range []string{"before", "rejected", "after"} {
		mustPut(t, h, 1, value, value)
		time.Sleep(time.Second)
	}
	simulatePowerLoss(h, drives...)
	return drives
}

func TestLogWithGapRecovers(t *testing.T) {
	for _, c := range []struct{ voters, gaps int }{{1, 1}, {3, 1}, {3, 2}, {3, 3}} {
		t.Run(fmt.Sprintf("%d of %d", c.gaps, c.voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				drives := writeTail(t, c.voters)
				for start := range 2 { // the second replay finds new entries after the gap
					cfg := testConfig(t, 1, drives...)
					for i := range c.gaps {
						skipRecord(&cfg.Drives[i], "rejected")
					}
					h := mustOpen(t, cfg)
					keys := []string{"before", "new"}
					if c.gaps < c.voters {
						keys = append(keys, "rejected", "after")
					}
					if start == 0 {
						mustPut(t, h, 1, "new", "new")
					}
					for _, key := range keys {
						if got := mustGet(t, h, 1, key); got != key {
							t.Errorf("start %d: %s has the value %q", start, key, got)
						}
					}
					time.Sleep(time.Second)
					simulatePowerLoss(h, drives...)
				}
			})
		})
	}
}

// The only voter with the missing entry is offline, so the other voters must not elect a leader.
func TestLogsWithGapsElectNoLeaderWithoutLastVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t, 1, writeTail(t, 3)[:2]...)
		cfg.Transport = discardTransport{}
		for i := range cfg.Drives {
			skipRecord(&cfg.Drives[i], "rejected")
		}
		h, err := replica.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, h)
		time.Sleep(time.Minute)
		if !h.IsLeader(0) || h.IsLeader(1) {
			t.Errorf("the intact group has a leader: %t; the group with gaps: %t", h.IsLeader(0), h.IsLeader(1))
		}
	})
}
