package reopen

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/vfs"
	"holdfast/meta/raftgroup"
	"holdfast/node"
	"holdfast/node/drive"
)

// newCorruptNode returns a node whose drive is corrupt but not yet marked as suspect. Another node
// has a writable drive.
func newCorruptNode(t *testing.T, fs vfs.FS) (*testNode, id.Drive) {
	t.Helper()
	s := newTestNodeWithFS(t, fs)
	s.others = []node.Status{{ID: id.Drive{9}}}
	s.start()
	s.corruptRaftLog()
	return s, s.current.ID()
}

// A corrupt drive runs out of space while it waits for repair. It must recover once space is
// available.
func TestWaitingDriveSurvivesFullFileSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewFaulty(vfs.OS{}, nil)
		s, d := newCorruptNode(t, fs)
		s.removalErr = errors.New("no majority without it")
		s.opener.MarkSuspect(d, nil)
		time.Sleep(5 * time.Second)
		fs.SetFaults(noSpace)
		s.Find(d).Fail(errFull())
		time.Sleep(5 * time.Second)
		fs.SetFaults(nil)
		time.Sleep(5 * time.Second)
		if err := s.Find(d).Failed(); err != nil || s.opener.RepairCount() != 1 {
			t.Errorf("%d drives were repaired; drive error: %v", s.opener.RepairCount(), err)
		}
	})
}

// Every error except a permanent one must be retried.
func TestFailedReopenIsRetried(t *testing.T) {
	for name, c := range map[string]struct {
		err   error
		out   bool
		tries int
	}{
		"no space":                 {errFull(), false, 3},
		"no space, already failed": {errFull(), true, 3},
		"too many files are open":  {syscall.EMFILE, false, 3},
		"locked":                   {drive.ErrLocked, true, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, d := newCorruptNode(t, vfs.OS{})
			tries := 0
			s.reopenErr = func() error {
				if tries++; tries < 3 {
					return c.err
				}
				return nil
			}
			if c.out {
				s.current.Fail(errors.New("a read detected corruption"))
			} else {
				s.opener.MarkSuspect(d, nil)
			}
			time.Sleep(time.Minute)
			s.opener.Stop()
			if err := s.Find(d).Failed(); tries != c.tries || (err == nil) != (c.tries == 3) {
				t.Errorf("%s: %d attempts, want %d; drive error: %v", name, tries, c.tries, err)
			}
		})
	}
}

// If all other drives are online, waiting cannot increase the number of writable drives.
func TestDriveWaitsOnlyForMissingDrives(t *testing.T) {
	well, full, out := node.Status{}, node.Status{ReadOnly: true}, node.Status{Out: true}
	synctest.Test(t, func(t *testing.T) {
		s := newTestNode(t)
		s.start()
		for name, c := range map[string]struct {
			k, m   int
			others []node.Status
			waits  bool
		}{
			"the only drive":           {1, 0, nil, true},
			"k+1 drives":               {2, 1, []node.Status{well, well}, false},
			"k+1 drives, one offline":  {2, 1, []node.Status{well, out}, true},
			"others are full":          {2, 2, []node.Status{well, full, full}, false},
			"one full, one offline":    {2, 2, []node.Status{well, well, full, out}, true},
			"one was never opened":     {2, 2, []node.Status{well, well}, true},
			"one offline, enough left": {2, 2, []node.Status{well, well, well, out}, false},
		} {
			s.others = c.others
			s.opener.cfg.Scheme = func() erasure.Scheme { return erasure.Scheme{K: c.k, M: c.m} }
			if why := s.opener.checkSafeToClose(t.Context(), &recoveryTask{drive: s.current.ID()}); (why != nil) != c.waits {
				t.Errorf("%s: waits %v, want %v: %v", name, why != nil, c.waits, why)
			}
		}
	})
}

// After a group allows one drive to close, it rejects other drives for a few seconds, so needless
// queries must be avoided.
func TestWaitingDriveReservesNoOtherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d := newCorruptNode(t, vfs.OS{})
		free, reserved := time.Now().Add(30*time.Second), map[uint32]int{}
		s.removalFunc = func(group uint32) error {
			switch {
			case !time.Now().Before(free):
				reserved[group] = 0
			case group == 2:
				return errors.New("no majority without it")
			default:
				if reserved[group]++; reserved[group] == 2 {
					t.Errorf("group %d was queried again while group 2 rejects the drive", group)
				}
			}
			return nil
		}
		s.opener.MarkSuspect(d, nil)
		s.waitServed()
		if reserved[0]+reserved[1] > 0 {
			t.Error("the drive was closed based on responses that were 30 s old")
		}
	})
}

// PendingRepairs and scrubs report the drive until it is repaired. Only the first scrub waits for
// the repair.
func TestWaitingDriveIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d := newCorruptNode(t, vfs.OS{})
		needed, begin := errors.New("no majority without it"), time.Now()
		s.removalFunc = func(uint32) error {
			if time.Since(begin) < maxRepairWait+time.Second {
				return needed
			}
			return nil
		}
		for range 2 {
			if err := s.opener.VerifyAndRepair(t.Context(), d); !errors.Is(err, needed) || !errors.Is(s.opener.PendingRepairs()[d], needed) {
				t.Errorf("scrub error = %v, pending repairs = %v", err, s.opener.PendingRepairs())
			}
		}
		s.waitServed()
		synctest.Wait()
		if waiting := s.opener.PendingRepairs(); len(waiting) > 0 {
			t.Errorf("pending repairs after the repair: %v", waiting)
		}
	})
}

// The corruption disappears while the groups still need the drive.
func TestTransientReadErrorEndsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d := newCorruptNode(t, vfs.OS{})
		s.removalErr = errors.New("no majority without it")
		s.opener.MarkSuspect(d, nil)
		if synctest.Wait(); len(s.opener.PendingRepairs()) != 1 {
			t.Fatal("the repair is not pending")
		}
		s.flipRaftLogByte()
		if time.Sleep(maxRepairWait + time.Minute); len(s.opener.PendingRepairs()) > 0 {
			t.Errorf("an intact drive is still waiting for repair: %v", s.opener.PendingRepairs())
		}
	})
}

// The file system fills up again after a varying number of free space checks, including between the
// Opener's check and the one in Close. The drive must not stay offline permanently.
func TestDriveRecoversIfSpaceRunsOutDuringReopen(t *testing.T) {
	slowtest.Integration(t)
	for _, corrupt := range []bool{false, true} {
		for looks := range int32(6) {
			synctest.Test(t, func(t *testing.T) {
				fs := vfs.NewFaulty(vfs.OS{}, nil)
				s := newTestNodeWithFS(t, fs)
				s.others = []node.Status{{ID: id.Drive{9}}}
				old := s.current
				if corrupt {
					s.corruptRaftLog()
				} else {
					old.Fail(errFull())
				}
				time.Sleep(2 * time.Second) // let the drive's cached free space expire
				var seen atomic.Int32
				fs.SetFaults(func(c vfs.Call) vfs.Fault {
					if c.Op == vfs.OpSpace && seen.Add(1) > looks {
						return noSpace(c)
					}
					return vfs.Fault{}
				})
				s.start()
				s.opener.MarkSuspect(old.ID(), nil)
				time.Sleep(5 * time.Second)
				fs.SetFaults(nil)
				time.Sleep(time.Minute)
				s.opener.Stop()
				if now := s.Find(old.ID()); now == old || now.Failed() != nil {
					t.Errorf("corrupt: %v, full after %d checks: the drive was not reopened: %v", corrupt, looks, now.Failed())
				}
			})
		}
	}
}

// A drive that is slow to close goes offline only temporarily. A failed drive gets only a few
// seconds per attempt.
func TestSlowClosingDriveRecovers(t *testing.T) {
	for _, out := range []error{nil, errors.New("a replica detected corruption")} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewFaulty(vfs.OS{}, nil)
			s, d := newCorruptNode(t, fs)
			old, slow := s.current, make(chan struct{})
			fs.SetFaults(func(c vfs.Call) vfs.Fault {
				if strings.Contains(c.Path, "/blobs/") {
					return vfs.Fault{Hang: slow}
				}
				return vfs.Fault{}
			})
			go func() { // Close waits for this write
				spec := node.Spec{K: 1, BlockLen: 1 << 20, Length: 1 << 20}
				spec.Data[0] = 1
				if w, err := old.Create(t.Context(), spec); err == nil {
					block := node.AllocBlock(1 << 20)
					_ = w.WriteBlock(t.Context(), block, node.Checksum(block))
					w.Abort()
				}
			}()
			synctest.Wait()
			old.Fail(out)
			s.opener.MarkSuspect(d, nil)
			time.Sleep(3 * time.Minute / 2)
			if s.Find(d).Failed() == nil {
				t.Error("the drive does not report a failure")
			}
			close(slow)
			time.Sleep(3 * time.Minute)
			s.opener.Stop()
			if now := s.Find(d); now == old || now.Failed() != nil {
				t.Errorf("failure %v: the drive was not reopened: %v", out, now.Failed())
			}
		})
	}
}

// A standby cannot replace a Raft log, so closing the only voter would stop its group permanently.
func TestSoleVoterWithCorruptLogStaysOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d := newCorruptNode(t, vfs.OS{})
		s.groups.Groups = []raftgroup.GroupStatus{{Leader: d, Replicas: []raftgroup.ReplicaStatus{{Drive: d, Voters: []id.Drive{d}}}}}
		s.opener.MarkSuspect(d, nil)
		if time.Sleep(10 * time.Second); len(s.served) > 0 || s.opener.PendingRepairs()[d] == nil {
			t.Errorf("reopened %d times; pending repairs: %v", len(s.served), s.opener.PendingRepairs())
		}
	})
}
