package server_test

import (
	"context"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/node/server"
)

// Drain must also reject new shards, and return when its context is done.
func TestDrainWaitsForWritesInProgress(t *testing.T) {
	n, drive := rpctest.New(t, nil), nodetest.NewDrive(id.Drive{7})
	s, err := server.New(server.Config{Node: n.Identity.Node(), Drives: client.NewDrives(drive)})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Register(n.Server); err != nil {
		t.Fatal(err)
	}
	n.Serve(t)
	r := newRemote(t, rpctest.New(t, func(c *rpc.Config) { c.Role = rpc.Front }), n.Address, id.Drive{7}, nil)
	begin := func(shard byte) (node.Writer, error) {
		w, err := r.Create(t.Context(), testSpec(shard, 3))
		for n := byte(0); n < 2 && err == nil; n++ {
			err = w.WriteBlock(t.Context(), content(n), node.Checksum(content(n)))
		}
		return w, err
	}
	w, err := begin(1)
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the drive to have them", func() bool { return drive.Calls(nodetest.Write) == 2 })
	short, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	s.Drain(short) // times out, because the write is unfinished
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		s.Drain(t.Context())
	}()
	if _, err := begin(2); !kind.Is(err, kind.Unavailable) {
		t.Errorf("a new shard: %v", err)
	}
	select {
	case <-finished:
		t.Error("it did not wait for a shard that is being written")
	default:
	}
	if err := w.WriteBlock(t.Context(), content(2), node.Checksum(content(2))); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-finished
	wantOnlyShards(t, drive, testSpec(1, 3).Shard)
}
