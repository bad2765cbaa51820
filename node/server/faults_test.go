package server_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/node/messages"
	"holdfast/node/server"
	"holdfast/proto/nodepb"
)

// wantOnlyShards waits until the drive has no open writers, and checks that it holds as many shards
// as want.
func wantOnlyShards(t *testing.T, d *nodetest.Drive, want ...node.Shard) {
	t.Helper()
	waitFor(t, "the drive's writers to end", func() bool { _, open := d.Contents(); return open == 0 })
	got, _ := d.Contents()
	if len(got) != len(want) {
		t.Errorf("the drive has %v, want %v", got, want)
	}
}

// The stream is aborted, closed or disconnected after each possible number of blocks.
func TestBrokenStreamLeavesNoShard(t *testing.T) {
	for name, end := range map[string]func(p *pair, proxy *rpctest.Proxy, w node.Writer, cancel context.CancelFunc){
		"aborted":            func(_ *pair, _ *rpctest.Proxy, w node.Writer, _ context.CancelFunc) { w.Abort() },
		"its connection cut": func(_ *pair, proxy *rpctest.Proxy, _ node.Writer, _ context.CancelFunc) { proxy.DropConnections() },
		"its process gone":   func(p *pair, _ *rpctest.Proxy, _ node.Writer, _ context.CancelFunc) { p.front.Pool.Close() },
		"its context over": func(_ *pair, _ *rpctest.Proxy, w node.Writer, cancel context.CancelFunc) {
			cancel()
			w.Abort()
		},
	} {
		for blocks := range 3 {
			p := newPair(t, nil)
			proxy := rpctest.NewProxy(t, p.server.Address)
			r := newRemote(t, p.front, proxy.Address, id.Drive{7}, nil)
			ctx, cancel := context.WithCancel(context.Background())
			w, err := r.Create(ctx, testSpec(1, 3))
			if err != nil {
				t.Fatal(err)
			}
			for n := range blocks {
				if err := w.WriteBlock(ctx, content(byte(n)), node.Checksum(content(byte(n)))); err != nil {
					t.Fatal(err)
				}
			}
			if blocks > 0 {
				waitFor(t, "the drive to have them", func() bool { return p.drive.Calls(nodetest.Write) == blocks })
				if _, open := p.drive.Contents(); open != 1 {
					t.Fatalf("%s: %d writers at the drive", name, open)
				}
			}
			end(p, proxy, w, cancel)
			wantOnlyShards(t, p.drive)
			w.Abort()
			cancel()
		}
	}
}

// None of the interrupted writes may be committed.
func TestServerStopFailsWriters(t *testing.T) {
	p := newPair(t, nil)
	ctx := context.Background()
	w, err := p.remote.Create(ctx, testSpec(1, 3))
	if err != nil {
		t.Fatal(err)
	}
	if err := w.WriteBlock(ctx, content(0), node.Checksum(content(0))); err != nil {
		t.Fatal(err)
	}
	p.server.Stop()
	for n := 1; n < 3 && err == nil; n++ {
		err = w.WriteBlock(ctx, content(byte(n)), node.Checksum(content(byte(n))))
	}
	if err == nil {
		err = w.Commit(ctx)
	}
	if !kind.Is(err, kind.Unavailable) {
		t.Errorf("got %v", err)
	}
	w.Abort()
	wantOnlyShards(t, p.drive)
}

// The error must arrive while the shard can still be sent to a spare drive.
func TestFirstBlockReportsDriveErrors(t *testing.T) {
	for _, op := range []nodetest.Op{nodetest.Create, nodetest.Write} {
		p := newPair(t, nil)
		p.drive.Fail(op, kind.New(kind.Full, "the reserve is reached"), 0)
		w, err := p.remote.Create(context.Background(), testSpec(1, 3))
		if err == nil {
			err = w.WriteBlock(context.Background(), content(0), node.Checksum(content(0)))
			w.Abort()
		}
		if !kind.Is(err, kind.Full) || !strings.Contains(err.Error(), "the reserve is reached") {
			t.Errorf("got %v", err)
		}
		wantOnlyShards(t, p.drive)
	}
}

// The failure is injected into each block and into the commit, including for shards with zero or
// one block.
func TestWriteFailureIsReportedAndLeavesNoShard(t *testing.T) {
	for blocks := range 6 {
		for after := range blocks + 1 {
			p := newPair(t, nil)
			if after < blocks {
				p.drive.Fail(nodetest.Write, kind.New(kind.Corrupt, "the drive broke"), after)
			} else {
				p.drive.Fail(nodetest.Commit, kind.New(kind.Corrupt, "the drive broke"), 0)
			}
			err := writeShard(context.Background(), p.remote, testSpec(1, blocks))
			if !kind.Is(err, kind.Corrupt) || !strings.Contains(err.Error(), "the drive broke") {
				t.Errorf("%d blocks, failure after %d: %v", blocks, after, err)
			}
			wantOnlyShards(t, p.drive)
		}
	}
}

func TestUnknownDriveIsUnavailable(t *testing.T) {
	p := newPair(t, nil)
	gone := newRemote(t, p.front, p.server.Address, id.Drive{8}, nil)
	ctx := context.Background()
	for blocks := range 3 {
		if err := writeShard(ctx, gone, testSpec(1, blocks)); !kind.Is(err, kind.Unavailable) {
			t.Errorf("write %d blocks: %v", blocks, err)
		}
	}
	_, stat := gone.Stat(ctx, testSpec(1, 1).Shard)
	_, list := gone.List(ctx, node.Shard{}, 1)
	_, read := gone.ReadBlock(ctx, testSpec(1, 1), 0, 0, make([]byte, 1))
	for name, err := range map[string]error{
		"stat": stat, "list": list, "verify": gone.Verify(ctx, testSpec(1, 1).Shard, nil), "delete": gone.Delete(ctx, []node.Shard{testSpec(1, 1).Shard}),
		"read": read,
	} {
		if !kind.Is(err, kind.Unavailable) {
			t.Errorf("%s: %v", name, err)
		}
	}
	wantOnlyShards(t, p.drive)
}

// driveOps returns a function for each drive operation, keyed by name.
func driveOps() map[string]func(context.Context, node.Drive) error {
	s := testSpec(1, 2)
	return map[string]func(context.Context, node.Drive) error{
		"put":   func(ctx context.Context, d node.Drive) error { return writeShard(ctx, d, testSpec(2, 1)) },
		"write": func(ctx context.Context, d node.Drive) error { return writeShard(ctx, d, testSpec(3, 3)) },
		"read": func(ctx context.Context, d node.Drive) error {
			_, err := d.ReadBlock(ctx, s, 0, 0, make([]byte, blockLen))
			return err
		},
		"stat":   func(ctx context.Context, d node.Drive) error { _, err := d.Stat(ctx, s.Shard); return err },
		"verify": func(ctx context.Context, d node.Drive) error { return d.Verify(ctx, s.Shard, nil) },
		"delete": func(ctx context.Context, d node.Drive) error { return d.Delete(ctx, []node.Shard{s.Shard}) },
		"list":   func(ctx context.Context, d node.Drive) error { _, err := d.List(ctx, node.Shard{}, 10); return err },
	}
}

func shortTimeouts(c *client.Config) {
	c.BlockTimeout, c.CallTimeout, c.VerifyTimeout = 200*time.Millisecond, 200*time.Millisecond, 200*time.Millisecond
}

// The test covers a frozen node, a listener that never responds, and a drive that hangs in each
// operation.
func TestCallsToHungPeerTimeOut(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	hung := func(name string, r node.Drive) {
		for op, call := range driveOps() {
			began := time.Now()
			err := call(context.Background(), r)
			late := slowtest.EnforceLimits() && time.Since(began) > 20*time.Second
			if !kind.Is(err, kind.Timeout) && !kind.Is(err, kind.Unavailable) || late {
				t.Errorf("%s, %s: %v after %v", name, op, err, time.Since(began))
			}
		}
	}
	p := newPair(t, shortTimeouts)
	hung("a silent listener", newRemote(t, p.front, rpctest.ListenSilent(t), id.Drive{7}, shortTimeouts))

	proxy := rpctest.NewProxy(t, p.server.Address)
	r := newRemote(t, p.front, proxy.Address, id.Drive{7}, shortTimeouts)
	if err := writeShard(context.Background(), newRemote(t, p.front, proxy.Address, id.Drive{7}, nil), testSpec(1, 2)); err != nil {
		t.Fatal(err)
	}
	proxy.SetPaused(true)
	hung("a node that was stopped", r)
	proxy.SetPaused(false)

	var release []func()
	for _, op := range []nodetest.Op{nodetest.Create, nodetest.Read, nodetest.Stat, nodetest.Verify, nodetest.Delete, nodetest.List} {
		release = append(release, p.drive.Hang(op))
	}
	hung("a drive that hangs", p.remote)
	for _, f := range release {
		f()
	}
	release = []func(){p.drive.Hang(nodetest.Commit)}
	for _, blocks := range []int{0, 1, 3} {
		if err := writeShard(context.Background(), p.remote, testSpec(4, blocks)); !kind.Is(err, kind.Timeout) {
			t.Errorf("a commit of %d blocks that hangs: %v", blocks, err)
		}
	}
	release[0]()
	waitFor(t, "the drive's writers to end", func() bool { _, open := p.drive.Contents(); return open == 0 })
}

// A hung drive must not affect the other drives on its node.
func TestHungDriveDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	bad, good := nodetest.NewDrive(id.Drive{1}), nodetest.NewDrive(id.Drive{2})
	lender := serveDrives(t, func(c *server.Config) { c.MaxCalls = 4 }, bad, good)
	front := rpctest.New(t, nil)
	short := func(c *client.Config) { c.BlockTimeout, c.CallTimeout = 300*time.Millisecond, 300*time.Millisecond }
	toBad, toGood := newRemote(t, front, lender.Address, id.Drive{1}, short), newRemote(t, front, lender.Address, id.Drive{2}, nil)
	release := bad.Hang(nodetest.Stat)
	var all sync.WaitGroup
	for range 40 { // ten times MaxCalls
		all.Go(func() {
			if _, err := toBad.Stat(context.Background(), testSpec(1, 1).Shard); !kind.Is(err, kind.Timeout) {
				t.Errorf("got %v", err)
			}
		})
	}
	if err := writeShard(context.Background(), toGood, testSpec(1, 2)); err != nil {
		t.Error(err)
	}
	all.Wait()
	if n := bad.Calls(nodetest.Stat); n > 4 {
		t.Errorf("%d calls went into a drive that hangs", n)
	}
	release()
	waitFor(t, "the drive to answer again", func() bool {
		_, err := toBad.Stat(context.Background(), testSpec(1, 1).Shard)
		return kind.Is(err, kind.NotFound)
	})
}

// The test cancels many more reads than MaxReads allows in flight.
func TestCanceledReadsReleaseSlots(t *testing.T) {
	p := newPair(t, func(c *client.Config) { c.MaxReads = 4 })
	if err := writeShard(context.Background(), p.remote, testSpec(1, 2)); err != nil {
		t.Fatal(err)
	}
	p.drive.SetDelay(nodetest.Read, time.Hour)
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for range 40 {
		all.Go(func() {
			dst := make([]byte, blockLen)
			if _, err := p.remote.ReadBlock(ctx, testSpec(1, 2), 0, 0, dst); !kind.Is(err, kind.Canceled) {
				t.Errorf("got %v", err)
			}
			clear(dst) // the caller owns dst again; the race detector catches late writes
		})
	}
	waitFor(t, "some reads to reach the drive", func() bool { return p.drive.Calls(nodetest.Read) == 4 })
	cancel()
	all.Wait()
	p.drive.SetDelay(nodetest.Read, 0)
	for range 40 {
		dst := make([]byte, blockLen)
		if _, err := p.remote.ReadBlock(context.Background(), testSpec(1, 2), 1, 0, dst); err != nil || !bytes.Equal(dst, content(1)) {
			t.Fatal(err)
		}
	}
}

// Blocks that were never sent must not occupy a slot forever.
func TestFailedWritesReleaseSlots(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	p := newPair(t, func(c *client.Config) {
		c.MaxWrites, c.BlockTimeout, c.CallTimeout = 3, 500*time.Millisecond, 5*time.Second
	})
	proxy := rpctest.NewProxy(t, p.server.Address)
	r := newRemote(t, p.front, proxy.Address, id.Drive{7}, func(c *client.Config) { c.MaxWrites, c.BlockTimeout = 3, 500*time.Millisecond })
	// the first attempt may time out on a busy machine
	waitFor(t, "the first write", func() bool { return writeShard(context.Background(), r, testSpec(0, 3)) == nil })
	for round := range 3 {
		proxy.SetPaused(true)
		var all sync.WaitGroup
		for n := range 8 {
			all.Go(func() {
				if err := writeShard(context.Background(), r, testSpec(byte(n+1), 3)); err == nil {
					t.Error("a write through a dead connection succeeded")
				}
			})
		}
		all.Wait()
		proxy.DropConnections()
		proxy.SetPaused(false)
		waitFor(t, "the connection", func() bool { return writeShard(context.Background(), r, testSpec(100+byte(round), 3)) == nil })
	}
	for n := range 10 {
		waitFor(t, "a turn", func() bool { return writeShard(context.Background(), r, testSpec(byte(200+n), 3)) == nil })
	}
}

func TestOfflineDriveIsNotContacted(t *testing.T) {
	p := newPair(t, nil)
	st := p.remote.Status()
	silent := st
	silent.Out, silent.Reason = true, "three polls went unanswered"
	p.remote.SetStatus(silent)
	for op, call := range driveOps() {
		if err := call(context.Background(), p.remote); !kind.Is(err, kind.Unavailable) || !strings.Contains(err.Error(), "three polls") {
			t.Errorf("%s: %v", op, err)
		}
	}
	if s := p.remote.Status(); !s.Out || s.TotalBytes != st.TotalBytes || s.ID != (id.Drive{7}) {
		t.Errorf("status %+v", s)
	}
	if p.drive.Calls(nodetest.Create)+p.drive.Calls(nodetest.Stat)+p.drive.Calls(nodetest.Read) != 0 {
		t.Error("the drive was contacted")
	}
	st.ReadOnly, st.Reason = true, "full"
	p.remote.SetStatus(st)
	if err := writeShard(context.Background(), p.remote, testSpec(1, 1)); !kind.Is(err, kind.Full) {
		t.Errorf("a drive that is read-only: %v", err)
	}
	refreshStatus(t, p.front, p.server.Address, p.remote)
	if err := writeShard(context.Background(), p.remote, testSpec(1, 1)); err != nil {
		t.Error(err)
	}
}

// hungStatusDrive is a drive whose Status method blocks.
type hungStatusDrive struct {
	node.Drive
	hold chan struct{}
}

func (s hungStatusDrive) Status() node.Status { <-s.hold; return s.Drive.Status() }

// The report must include all drives, even if one of them hangs.
func TestReportIncludesHungDrive(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(t testing.TB) {
		hold := make(chan struct{})
		router := client.NewDrives(nodetest.NewDrive(id.Drive{1}), nodetest.NewDrive(id.Drive{3}))
		lender := serveDrives(t, func(c *server.Config) { c.Drives = routerWithHungDrive{router, id.Drive{3}, hold} })
		front := rpctest.New(t, func(c *rpc.Config) { c.Role = rpc.Front })
		ask := func() []node.Status {
			report, err := client.FetchReport(context.Background(), front.Pool.Conn(lender.Address), nil)
			all := report.Drives
			if off := time.Since(report.Clock); off.Abs() > time.Minute {
				t.Errorf("the node's clock is off by %v", off)
			}
			if err != nil || len(all) != 2 || all[0].ID != (id.Drive{1}) || all[1].ID != (id.Drive{3}) {
				t.Fatalf("%+v, %v", all, err)
			}
			return all
		}
		for range 2 {
			if all := ask(); all[0].Out || all[0].TotalBytes == 0 || !all[1].Out || all[1].Reason == "" {
				t.Errorf("%+v", all)
			}
		}
		close(hold)
		waitFor(t, "the drive to report its status", func() bool { return !ask()[1].Out })
	})
}

type routerWithHungDrive struct {
	*client.Drives
	name id.Drive
	hold chan struct{}
}

func (r routerWithHungDrive) Routes() map[id.Drive]node.Drive {
	m := map[id.Drive]node.Drive{}
	for name, d := range r.Drives.Routes() {
		if m[name] = d; name == r.name {
			m[name] = hungStatusDrive{d, r.hold}
		}
	}
	return m
}

// panickingDrive is a drive that panics on reads and commits.
type panickingDrive struct{ node.Drive }

func (p panickingDrive) ReadBlock(context.Context, node.Spec, int, int, []byte) (uint64, error) {
	panic("a bug")
}
func (p panickingDrive) Create(ctx context.Context, s node.Spec) (node.Writer, error) {
	w, err := p.Drive.Create(ctx, s)
	return panicWriter{w}, err
}

type panicWriter struct{ node.Writer }

func (w panicWriter) Commit(context.Context) error { panic("a bug") }

func TestDrivePanicFailsOnlyThatCall(t *testing.T) {
	d := nodetest.NewDrive(id.Drive{1})
	lender := serveDrives(t, nil, panickingDrive{d})
	r := newRemote(t, rpctest.New(t, nil), lender.Address, id.Drive{1}, nil)
	for blocks := range 3 {
		if err := writeShard(context.Background(), r, testSpec(1, blocks)); err == nil || strings.Contains(err.Error(), "a bug") {
			t.Errorf("write: %v", err)
		}
	}
	if _, err := r.ReadBlock(context.Background(), testSpec(1, 1), 0, 0, make([]byte, 10)); err == nil {
		t.Error("read: no error")
	}
	if _, err := r.Stat(context.Background(), testSpec(1, 1).Shard); !kind.Is(err, kind.NotFound) {
		t.Error(err)
	}
	wantOnlyShards(t, d)
	if !strings.Contains(lender.Log.String(), "a bug") {
		t.Error("nothing in the log")
	}
}

// Each shard must be either complete or absent, despite dropped connections and canceled writers.
func TestShardWritesAreAtomic(t *testing.T) {
	t.Parallel()
	p := newPair(t, nil)
	proxy := rpctest.NewProxy(t, p.server.Address)
	r := newRemote(t, p.front, proxy.Address, id.Drive{7}, nil)
	ctx := context.Background()
	var (
		all   sync.WaitGroup
		mu    sync.Mutex
		acked []node.Spec
	)
	for n := range 6 {
		all.Go(func() {
			rng := rand.New(rand.NewPCG(1, uint64(n)))
			for i := range 12 {
				spec := testSpec(byte(n*20+i), rng.IntN(5))
				ctx, cancel := context.WithCancel(ctx)
				if rng.IntN(4) == 0 {
					time.AfterFunc(time.Duration(rng.IntN(3000))*time.Microsecond, cancel)
				}
				if writeShard(ctx, r, spec) == nil {
					mu.Lock()
					acked = append(acked, spec)
					mu.Unlock()
				}
				cancel()
				if n == 0 && i%4 == 3 {
					proxy.DropConnections()
				}
			}
		})
	}
	all.Wait()
	waitFor(t, "the drive's writers to end", func() bool { _, open := p.drive.Contents(); return open == 0 })
	if len(acked) == 0 {
		t.Error("nothing was written")
	}
	for _, spec := range acked {
		if got, err := p.drive.Stat(ctx, spec.Shard); err != nil || got != spec {
			t.Errorf("an acknowledged shard: %v, %v", got, err)
		}
	}
	there, _ := p.drive.Contents()
	for _, s := range there {
		spec, err := p.drive.Stat(ctx, s)
		if err != nil {
			t.Fatal(err)
		}
		for n := range spec.Blocks() {
			dst := make([]byte, spec.BlockSize(n))
			if _, err := p.drive.ReadBlock(ctx, spec, n, 0, dst); err != nil || !bytes.Equal(dst, content(byte(n))) {
				t.Errorf("block %d of %s: %v", n, s, err)
			}
		}
	}
}

// The shard service enforces the same role and cluster checks as other services.
func TestForeignNodeIsRejected(t *testing.T) {
	p := newPair(t, nil)
	for name, edit := range map[string]func(*rpc.Config){
		"forming":         func(c *rpc.Config) { c.Role, c.Cluster = rpc.Forming, func() id.Cluster { return id.Cluster{} } },
		"another cluster": func(c *rpc.Config) { c.Cluster = func() id.Cluster { return id.Cluster{2} } },
		"another secret":  func(c *rpc.Config) { c.Secret = rpctest.Secret(t, 77) },
	} {
		r := newRemote(t, rpctest.New(t, edit), p.server.Address, id.Drive{7}, nil)
		for op, call := range driveOps() {
			if err := call(context.Background(), r); !errors.Is(err, rpc.ErrRefused) {
				t.Errorf("%s, %s: %v", name, op, err)
			}
		}
	}
	wantOnlyShards(t, p.drive)
}

// Closing a stream cleanly after sending all blocks must not commit the shard.
func TestClosingStreamDoesNotCommit(t *testing.T) {
	p := newPair(t, nil)
	drive := id.Drive{7}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	w, err := p.front.Pool.Stream(ctx, p.server.Address, messages.FullMethodName(messages.Write))
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	first := &rpc.Bulk{Message: &nodepb.WriteRequest{Drive: drive[:], Open: messages.FromSpec(testSpec(1, 2))}, Data: content(0)}
	if err := errors.Join(w.Send(first), w.Recv(&nodepb.Empty{}), w.Send(&rpc.Bulk{Data: content(1)}), w.CloseSend()); err != nil {
		t.Fatal(err)
	}
	if err := w.Recv(&nodepb.Empty{}); !kind.Is(err, kind.Canceled) {
		t.Errorf("the stream ended with %v", err)
	}
	wantOnlyShards(t, p.drive)
}
