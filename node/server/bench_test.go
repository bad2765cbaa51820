package server_test

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/node"
	"holdfast/node/client"
)

// nullDrive is a drive that discards all writes, so that benchmarks measure only the transport.
type nullDrive struct{ node.Drive }

func (nullDrive) Create(context.Context, node.Spec) (node.Writer, error) { return nullDrive{}, nil }
func (nullDrive) WriteBlock(context.Context, []byte, uint64) error       { return nil }
func (nullDrive) Commit(context.Context) error                           { return nil }
func (nullDrive) Abort()                                                 {}
func (nullDrive) ReadBlock(context.Context, node.Spec, int, int, []byte) (uint64, error) {
	return 0, nil
}
func (nullDrive) Status() node.Status { return node.Status{ID: id.Drive{9}} }

// benchShards is the number of shards transferred concurrently.
const benchShards = 6

func newNullRemote(b *testing.B) *client.Remote {
	lender := serveDrives(b, nil, nullDrive{})
	return newRemote(b, rpctest.New(b, func(c *rpc.Config) { c.Role = rpc.Front }), lender.Address, id.Drive{9}, nil)
}

// cpuTime returns the CPU time used by this process, which includes both client and server.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// benchmarkTransfer transfers b.N blocks on benchShards goroutines and reports the CPU time per GB.
func benchmarkTransfer(b *testing.B, size int, transfer func(shard, blocks int) error) {
	b.SetBytes(int64(size))
	b.ReportAllocs()
	if err := transfer(0, 2); err != nil { // establish the connection before timing
		b.Fatal(err)
	}
	before := cpuTime(b)
	b.ResetTimer()
	var wg sync.WaitGroup
	for i := range benchShards {
		wg.Go(func() {
			if n := (b.N + i) / benchShards; n > 0 {
				if err := transfer(i, n); err != nil {
					b.Error(err)
				}
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	b.ReportMetric((cpuTime(b)-before).Seconds()/(float64(b.N)*float64(size)/1e9), "cpu-s/GB")
}

// BenchmarkWriteBlock writes multi-block shards with the full block size of a 4+2 scheme.
func BenchmarkWriteBlock(b *testing.B) {
	r := newNullRemote(b)
	benchmarkTransfer(b, blockLen, func(i, blocks int) error {
		block, ctx := content(byte(i)), context.Background()
		w, err := r.Create(ctx, testSpec(byte(i), max(blocks, 2)))
		if err != nil {
			return err
		}
		defer w.Abort()
		for range max(blocks, 2) {
			if err := w.WriteBlock(ctx, block, node.Checksum(block)); err != nil {
				return err
			}
		}
		return w.Commit(ctx)
	})
}

// BenchmarkReadBlock reads full blocks of a 4+2 scheme.
func BenchmarkReadBlock(b *testing.B) {
	r := newNullRemote(b)
	benchmarkTransfer(b, blockLen, func(i, blocks int) error {
		dst := content(byte(i))
		for n := range blocks {
			if _, err := r.ReadBlock(context.Background(), testSpec(byte(i), blocks), n, 0, dst); err != nil {
				return err
			}
		}
		return nil
	})
}

// BenchmarkSmallShard writes shards of one encrypted chunk, from Create to Commit. It reports the
// CPU time of both client and server.
func BenchmarkSmallShard(b *testing.B) {
	r := newNullRemote(b)
	spec := testSpec(1, 1)
	spec.BlockLen, spec.Length = 64<<10+16, 64<<10+16
	block := content(1)[:spec.Length]
	benchmarkTransfer(b, len(block), func(_, shards int) error {
		for range shards {
			w, err := r.Create(context.Background(), spec)
			if err != nil {
				return err
			}
			if err := w.WriteBlock(context.Background(), block, node.Checksum(block)); err != nil {
				return err
			}
			if err := w.Commit(context.Background()); err != nil {
				return err
			}
		}
		return nil
	})
}

// BenchmarkStat measures the minimum cost of a call.
func BenchmarkStat(b *testing.B) {
	p := newPair(b, nil)
	if err := writeShard(context.Background(), p.remote, testSpec(1, 1)); err != nil {
		b.Fatal(err)
	}
	before := cpuTime(b)
	b.ResetTimer()
	for range b.N {
		if _, err := p.remote.Stat(context.Background(), testSpec(1, 1).Shard); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64((cpuTime(b)-before).Microseconds())/float64(b.N), "cpu-µs/op")
}
