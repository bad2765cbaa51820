//go:build integration

package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/cluster/operations"
	"holdfast/internal/vfs"
	"holdfast/object"
)

// A copy-on-write file system or a quota can reject one call with ENOSPC or EDQUOT and accept the
// next, while statfs reports free space throughout.

const (
	// rejectTime is how long a write takes to fail, because the file system first tries to reclaim
	// space. Later records queue up meanwhile.
	rejectTime = 50 * time.Millisecond
	// burstWrites is the number of objects in a burst, and burstPause is the time between their
	// starts. Most metadata groups then have a record in the rejected write or queued after it.
	burstWrites, burstPause = 32, time.Millisecond
)

// callKind is a kind of file system call that can be rejected.
type callKind struct {
	name string
	ops  []vfs.Op
	dir  string // relative to the drive; "" matches all files
	// inLoad is the number of such calls on a drive during a burst, and inRestart during a stop and
	// a start. Both are low estimates, so that the chosen call usually occurs.
	inLoad, inRestart int
}

var callKinds = []callKind{
	{"write to the Raft log", []vfs.Op{vfs.OpWrite}, "raft", 4, 2},
	{"write", []vfs.Op{vfs.OpWrite, vfs.OpTruncate}, "", 12, 6},
	{"sync", []vfs.Op{vfs.OpSync, vfs.OpSyncDir}, "", 12, 12},
	{"create", []vfs.Op{vfs.OpOpen, vfs.OpMkdir}, "", 2, 6},
	{"rename", []vfs.Op{vfs.OpRename}, "", 0, 1},
}

// rejection fails one call on one drive of a node, also across a restart of the node.
type rejection struct {
	c     *cluster
	node  string
	drive string // directory name
	kind  callKind
	errno syscall.Errno
	part  float64      // fraction of a rejected write that reaches the file
	left  atomic.Int64 // matching calls up to and including the rejected one
}

// armRejection picks a drive and an error, and arranges for one of the next calls of the given kind
// to fail.
func (c *cluster) armRejection(n *node, kind callKind, calls int) {
	r := &rejection{
		c: c, node: n.name, drive: pick(c.rand, n.data), kind: kind,
		errno: pick(c.rand, []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT}), part: pick(c.rand, []float64{0, 0.5}),
	}
	r.left.Store(1 + c.rand.Int64N(int64(calls)))
	c.logEvent("%s of %s will reject one call: %s, number %d", r.drive, n.name, kind.name, r.left.Load())
	n.rejection.Store(r)
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// decideFault is the callback of the node's vfs.Faulty.
func (n *node) decideFault(call vfs.Call) vfs.Fault {
	r := n.rejection.Load()
	if r == nil || !r.matches(call) || r.left.Add(-1) != 0 {
		return vfs.Fault{}
	}
	_, name, _ := strings.Cut(call.Path, r.drive)
	r.c.logEvent("%s%s on %s: the %s fails: %v", r.drive, name, r.node, r.kind.name, r.errno)
	fault := vfs.Fault{Err: &os.PathError{Op: r.kind.name, Path: call.Path, Err: r.errno}}
	if call.Op == vfs.OpWrite {
		failed := make(chan struct{})
		time.AfterFunc(rejectTime, func() { close(failed) })
		fault.Hang, fault.Short = failed, int(r.part*float64(call.Len))
	}
	return fault
}

func (r *rejection) matches(call vfs.Call) bool {
	if !slices.Contains(r.kind.ops, call.Op) || !strings.Contains(call.Path+"/", filepath.Join("/", r.drive, r.kind.dir)+"/") {
		return false
	}
	if call.Op == vfs.OpOpen || call.Op == vfs.OpMkdir { // only creating a new file needs space
		_, err := os.Stat(call.Path)
		return err != nil
	}
	return true
}

// noSpaceOnce rejects one call within the next few seconds, concurrently with other faults.
func noSpaceOnce(c *cluster, n *node) bool {
	if n.rejection.Load() != nil {
		return false
	}
	kind := pick(c.rand, callKinds)
	c.armRejection(n, kind, max(kind.inLoad, kind.inRestart))
	c.schedule(c.randomDuration(maxFaultDuration), func() { n.rejection.Store(nil) })
	return true
}

// noSpaceAlone rejects one call under load or during a restart. The drive must return to service
// automatically and open at the next start, and its Raft log must never have a gap.
func noSpaceAlone(c *cluster, n *node) bool {
	gaps, end := c.watchLogs(`msg="raft log has a gap.* group=(\d+)`)
	defer end()
	if kind := pick(c.rand, callKinds); kind.inLoad > 0 && c.rand.IntN(4) > 0 {
		c.armRejection(n, kind, kind.inLoad)
		c.burst(n.readyServer().Engine)
	} else {
		c.armRejection(n, kind, kind.inRestart)
		c.logEvent("%s restarts", n.name)
		n.stop()
		n.start()
		c.await(reopenLimit, c.allServing)
	}
	if r := n.rejection.Swap(nil); r.left.Load() > 0 {
		c.logEvent("no call was rejected")
		return true
	}
	c.probeGroups("a rejected call", nil, reopenLimit)
	c.awaitDrives("a rejected call")
	c.logEvent("%s crashes and starts", n.name)
	n.crash()
	n.start()
	c.awaitDrives("a rejected call and a crash")
	if groups := len(gaps()); groups > 0 {
		c.t.Errorf("a rejected call left a gap in the Raft log of %d groups", groups)
	}
	return true
}

// burst writes objects concurrently, and records in the ledger which writes were acknowledged.
func (c *cluster) burst(engine *object.Engine) {
	ctx, cancel := context.WithTimeout(c.t.Context(), requestTimeout)
	defer cancel()
	var all sync.WaitGroup
	for i := range burstWrites {
		size := sizes[0]
		if i%4 == 0 {
			size = pick(c.rand, sizes)
		}
		next := c.ledger.next(size)
		key := fmt.Sprint("burst/", next.number)
		c.ledger.set(key, content{}, next)
		all.Go(func() {
			put := object.PutRequest{Bucket: bucket, Key: key, Body: bytes.NewReader(next.bytes()), Size: int64(size)}
			if _, err := engine.Put(ctx, put); err == nil {
				c.ledger.set(key, next)
			}
		})
		time.Sleep(burstPause)
	}
	all.Wait()
}

// awaitDrives fails the test unless each node soon reports that all its drives accept writes.
func (c *cluster) awaitDrives(after string) {
	var problem string
	if !c.await(2*reopenLimit, func() bool {
		problem = c.driveProblem()
		return problem == ""
	}) && !c.t.Failed() {
		c.t.Errorf("%s after %s: %s", 2*reopenLimit, after, problem)
	}
}

// driveProblem describes a drive that does not accept writes, or returns "".
func (c *cluster) driveProblem() string {
	for _, n := range c.nodes {
		server := n.readyServer()
		if server == nil {
			return n.name + " is not ready"
		}
		drives := server.Operator.Status(c.t.Context()).Drives
		for _, name := range n.data {
			if !slices.ContainsFunc(drives, func(d operations.DriveStatus) bool {
				return d.Path == filepath.Join(n.home, name) && d.Alive && !d.Out && !d.ReadOnly
			}) {
				return fmt.Sprintf("%s of %s does not accept writes: %+v", name, n.name, drives)
			}
		}
	}
	return ""
}
