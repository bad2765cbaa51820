package kms_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/secret"
	"holdfast/seal"
	"holdfast/seal/kms"
)

// seededRand is a deterministic random source that produces SHA-256(seed | counter).
type seededRand struct {
	mu    sync.Mutex
	seed  string
	block uint64
	rest  []byte
}

func newSeededRand(seed string) *seededRand { return &seededRand{seed: seed} }

func (r *seededRand) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for n := range p {
		if len(r.rest) == 0 {
			sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(r.seed), r.block))
			r.rest, r.block = sum[:], r.block+1
		}
		p[n], r.rest = r.rest[0], r.rest[1:]
	}
	return len(p), nil
}

func seededBytes(seed string, n int) []byte {
	b := make([]byte, n)
	_, _ = newSeededRand(seed).Read(b)
	return b
}

func clusterSecret(t testing.TB, seed string) secret.Cluster {
	t.Helper()
	return parseSecret(t, seededBytes(seed, secret.Size))
}

func parseSecret(t testing.TB, raw []byte) secret.Cluster {
	t.Helper()
	c, err := secret.Parse(base64.StdEncoding.EncodeToString(raw))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// fakeClock is a clock that tests advance manually.
type fakeClock struct {
	mu  sync.Mutex
	now time.Time
}

func newFakeClock() *fakeClock { return &fakeClock{now: time.UnixMilli(1_800_000_000_000)} }

func (c *fakeClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *fakeClock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// memStore is an in-memory Store that tests can inspect and make fail.
type memStore struct {
	mu      sync.Mutex
	records map[string][]byte
	loads   int
	down    error
	before  func() // called once before the next Save, without the lock
}

func newMemStore() *memStore { return &memStore{records: map[string][]byte{}} }

func (m *memStore) Load(context.Context) ([][]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.loads++
	return slices.Collect(maps.Values(m.records)), m.down
}

func (m *memStore) Save(_ context.Context, name string, old, record []byte) error {
	m.mu.Lock()
	before := m.before
	m.before = nil
	m.mu.Unlock()
	if before != nil {
		before()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.down != nil {
		return m.down
	}
	if !bytes.Equal(m.records[name], old) || (m.records[name] == nil) != (old == nil) {
		return kind.New(kind.Conflict, "changed")
	}
	m.records[name] = bytes.Clone(record)
	return nil
}

func (m *memStore) get(name string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Clone(m.records[name])
}

func (m *memStore) put(name string, b []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.records[name] = bytes.Clone(b)
}

func (m *memStore) failWith(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.down = err
}

func (m *memStore) loadCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.loads
}

// newTestKMS returns the built-in KMS of one simulated node.
func newTestKMS(t testing.TB, store kms.Store, c *fakeClock, seed string) *kms.Builtin {
	t.Helper()
	b, err := kms.NewBuiltin(kms.Config{Secret: clusterSecret(t, "cluster"), Store: store, Rand: newSeededRand(seed), Now: c.Now})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

func mustGenerate(t testing.TB, k kms.KMS, key string, c seal.Context) kms.DataKey {
	t.Helper()
	d, err := k.GenerateDataKey(t.Context(), key, c)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantCode(t testing.TB, err error, code kms.Code) {
	t.Helper()
	if err == nil || kms.CodeOf(err) != code {
		t.Fatalf("error %v (code %q), want %q", err, kms.CodeOf(err), code)
	}
}

// keysEqual compares two keys by deriving a value from each.
func keysEqual(t testing.TB, a, b *seal.KMSKey) bool {
	t.Helper()
	x, errX := a.Derive(nil, 32, "test")
	y, errY := b.Derive(nil, 32, "test")
	if err := errors.Join(errX, errY); err != nil {
		t.Fatal(err)
	}
	return bytes.Equal(x, y)
}

func testLocation(name string) kms.ObjectLocation {
	return kms.ObjectLocation{BucketName: "bucket-of-" + name, Binding: seal.Binding{
		Bucket: id.Bucket(seededBytes("bucket "+name, 16)), Key: "key of " + name, Version: id.Version(seededBytes("version "+name, 16))}}
}
