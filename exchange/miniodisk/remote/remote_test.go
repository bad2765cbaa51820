package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"testing"

	"holdfast/exchange/miniodisk"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
)

// fakeDrive yields entries, and then returns err. The first entry exceeds the size of a message.
type fakeDrive struct {
	miniodisk.Drive
	entries         int
	err             error
	walked, changes atomic.Int64
}

func (f *fakeDrive) Name() string { return "/data" }

func (f *fakeDrive) Retire(context.Context) error { f.changes.Add(1); return nil }

func (f *fakeDrive) RemoveKey(ctx context.Context, _, _ string) error { return f.Retire(ctx) }

func (f *fakeDrive) ReadAt(_ context.Context, _ string, off int64, n int) ([]byte, error) {
	return bytes.Repeat([]byte{byte(off)}, n), f.err
}

func entry(prefix string, i int) miniodisk.Entry {
	size := 1 << 10
	if i == 0 {
		size += rpc.MaxMessage
	}
	return miniodisk.Entry{Key: fmt.Sprint(prefix, i), Meta: bytes.Repeat([]byte{byte(i)}, size)}
}

func (f *fakeDrive) Walk(_ context.Context, bucket, prefix, after string, fn func(miniodisk.Entry) error) error {
	for i := range f.entries {
		f.walked.Add(1)
		if err := fn(entry(bucket+prefix+after, i)); err != nil {
			return err
		}
	}
	return f.err
}

func connect(t *testing.T, f *fakeDrive, role rpc.Role) (miniodisk.Drive, *rpctest.Node) {
	server := rpctest.New(t, nil)
	if err := (Service{f}).Register(server.Server); err != nil {
		t.Fatal(err)
	}
	drives, err := List(t.Context(), rpctest.New(t, func(c *rpc.Config) { c.Role = role }).Pool, server.Serve(t).Address)
	if err != nil || len(drives) != 1 {
		t.Fatal(drives, err)
	}
	return drives[0], server
}

func TestWalkDeliversAllEntriesAndThenTheError(t *testing.T) {
	for _, want := range []error{nil, miniodisk.ErrCorrupt} {
		d, _ := connect(t, &fakeDrive{entries: 1000, err: want}, rpc.Front)
		var all []miniodisk.Entry
		err := d.Walk(t.Context(), "b", "p", "\xff", func(e miniodisk.Entry) error { all = append(all, e); return nil })
		if !errors.Is(err, want) || len(all) != 1000 {
			t.Fatalf("%d entries and %v, want %v", len(all), err, want)
		}
		for i, got := range all {
			if e := entry("bp\xff", i); got.Key != e.Key || !bytes.Equal(got.Meta, e.Meta) {
				t.Fatalf("entry %d differs: %q", i, got.Key)
			}
		}
	}
}

func TestWalkFailsIfThePeerStops(t *testing.T) {
	f := &fakeDrive{entries: 5000}
	d, server := connect(t, f, rpc.Storage)
	err := d.Walk(t.Context(), "", "", "", func(e miniodisk.Entry) error {
		if e.Key == "0" {
			server.Stop()
		}
		return nil
	})
	if !errors.Is(err, miniodisk.ErrUnavailable) || f.walked.Load() > 1000 {
		t.Errorf("%v, after reading %d entries ahead", err, f.walked.Load())
	}
}

func TestReadAtDistinguishesMissingFileFromMissingDrive(t *testing.T) {
	for _, c := range []struct{ err, want error }{
		{nil, nil}, {fs.ErrNotExist, fs.ErrNotExist}, {fs.ErrPermission, miniodisk.ErrUnavailable},
		{errors.Join(fs.ErrNotExist, miniodisk.ErrUnavailable), miniodisk.ErrUnavailable},
	} {
		d, _ := connect(t, &fakeDrive{err: c.err}, rpc.Front)
		data, err := d.ReadAt(t.Context(), "b/k", 7, miniodisk.MaxRead)
		if !errors.Is(err, c.want) || err == nil && bytes.Count(data, []byte{7}) != miniodisk.MaxRead {
			t.Errorf("%v became %v, with %d bytes", c.err, err, len(data))
		}
	}
}

func TestOnlyStorageNodesChangeDrives(t *testing.T) {
	for role, want := range map[rpc.Role]int64{rpc.Storage: 2, rpc.Front: 0} {
		f := &fakeDrive{}
		d, _ := connect(t, f, role)
		err := errors.Join(d.Retire(t.Context()), d.RemoveKey(t.Context(), "b", "k"))
		if f.changes.Load() != want || (err == nil) != (want > 0) {
			t.Errorf("role %v made %d changes: %v", role, f.changes.Load(), err)
		}
	}
}
