package fanout

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
	"holdfast/node/client"
)

// testEnv is a Fanout backed by in-memory drives.
type testEnv struct {
	t        testing.TB
	f        *Fanout
	drives   []*nodetest.Drive
	router   *client.Drives
	driveIDs []id.Drive
	next     byte
}

func newTestEnv(t testing.TB, drives int, configure func(*Config)) *testEnv {
	t.Helper()
	r := &testEnv{t: t, router: client.NewDrives()}
	for i := range drives {
		name := id.Drive{0xD0, byte(i + 1)}
		d := nodetest.NewDrive(name)
		r.drives = append(r.drives, d)
		r.driveIDs = append(r.driveIDs, name)
		r.router.Add(d)
	}
	// Disable hedging unless a test enables it, because the test machine may be busy.
	cfg := Config{Drives: r.router, hedgeMin: time.Hour, hedgeMax: time.Hour, hedgeInitial: time.Hour}
	if configure != nil {
		configure(&cfg)
	}
	f, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r.f = f
	return r
}

// drive returns the fake drive with the given ID.
func (e *testEnv) drive(name id.Drive) *nodetest.Drive {
	for i := range e.driveIDs {
		if e.driveIDs[i] == name {
			return e.drives[i]
		}
	}
	e.t.Fatalf("no drive %s", name)
	return nil
}

func (e *testEnv) spec(s erasure.Scheme, length int64) PutSpec {
	e.next++
	return PutSpec{
		Data: id.Data{0, 0, 0, 1, e.next}, Scheme: s, Length: length,
		Drives: e.driveIDs[:s.Shards()], Spares: e.driveIDs[s.Shards():], Margin: min(1, s.M),
	}
}

func (spec PutSpec) ref(drives []id.Drive) Ref {
	l, err := spec.validate()
	if err != nil {
		panic(err)
	}
	return Ref{Data: spec.Data, Layout: l, Drives: drives}
}

func (e *testEnv) put(spec PutSpec, data []byte) Ref {
	e.t.Helper()
	drives, err := e.f.Put(context.Background(), spec, bytes.NewReader(data))
	if err != nil {
		e.t.Fatalf("put %d bytes %s: %v", len(data), spec.Scheme, err)
	}
	return spec.ref(drives)
}

func (e *testEnv) get(ref Ref, off, n int64) ([]byte, error) {
	var out bytes.Buffer
	err := e.f.Get(context.Background(), ref, off, n, func(b []byte) error {
		out.Write(b)
		for i := range b {
			b[i] = 0x55 // the sink is allowed to modify the buffer
		}
		return nil
	})
	return out.Bytes(), err
}

func (e *testEnv) mustGet(ref Ref, want []byte) {
	e.t.Helper()
	got, err := e.get(ref, 0, ref.Layout.Length)
	if err != nil {
		e.t.Fatalf("get %d bytes %s: %v", len(want), ref.Layout.Scheme, err)
	}
	if !bytes.Equal(got, want) {
		e.t.Fatalf("get %d bytes %s: wrong bytes", len(want), ref.Layout.Scheme)
	}
}

// countShards returns the number of shards on all drives. It fails the test if a writer was left
// open.
func (e *testEnv) countShards() int {
	e.t.Helper()
	n := 0
	for i, d := range e.drives {
		shards, open := d.Contents()
		n += len(shards)
		if open != 0 {
			e.t.Errorf("drive %d: %d writers left open", i, open)
		}
	}
	return n
}

func randomBytes(n int, seed uint64) []byte {
	b := make([]byte, n)
	rng := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), 1})
	io.ReadFull(rng, b)
	return b
}

func shardOf(ref Ref, i int) node.Shard { return node.Shard{Data: ref.Data, Index: uint8(i)} }
