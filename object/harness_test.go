package object

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/metatest"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/seal"
)

// fixedPlacer places shard i on drive i.
type fixedPlacer struct {
	drives []id.Drive
	full   bool
	none   bool // no drive accepts shards
	left   []id.Drive
}

func (p *fixedPlacer) Place(_ id.Data, n int) (chosen, spares []id.Drive) {
	if p.none {
		return make([]id.Drive, n), nil
	}
	return p.drives[:n], p.drives[n:]
}

func (p *fixedPlacer) Full() bool { return p.full }

func (p *fixedPlacer) IsRetiredOrLost(d id.Drive) bool { return slices.Contains(p.left, d) }

type testStore struct {
	*Engine
	t      *testing.T
	meta   *metatest.Groups
	drives []node.Drive
	placer *fixedPlacer
	rand   *rand.Rand
}

func newStore(t *testing.T) *testStore {
	t.Helper()
	return newStoreWithInlineLimit(t, 0)
}

// newStoreWithInlineLimit returns a test store whose engine uses the given inlineLimit.
func newStoreWithInlineLimit(t *testing.T, inline int) *testStore {
	t.Helper()
	var drives []node.Drive
	for i := range 6 {
		drives = append(drives, nodetest.NewDrive(id.Drive{byte(i + 1)}))
	}
	return newStoreWithDrives(t, client.NewDrives(drives...), drives, inline)
}

// newStoreWithDrives returns a test store that reaches drives through routes, which the test may
// modify. The inline argument is the engine's inlineLimit.
func newStoreWithDrives(t *testing.T, routes *client.Drives, drives []node.Drive, inline int) *testStore {
	t.Helper()
	s := &testStore{t: t, meta: metatest.New(4), rand: rand.New(rand.NewPCG(7, 7)), drives: drives, placer: &fixedPlacer{}}
	for _, d := range drives {
		s.placer.drives = append(s.placer.drives, d.Status().ID)
	}
	shards, err := fanout.New(fanout.Config{Drives: routes})
	if err != nil {
		t.Fatal(err)
	}
	s.Engine, err = New(Config{Metadata: s.meta, Shards: shards, Placer: s.placer, Scheme: erasure.Scheme{K: 4, M: 2}, inlineLimit: inline})
	if err != nil {
		t.Fatal(err)
	}
	must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"}))
	return s
}

// withFakeClock runs a test that depends on exact shard counts. A write skips any drive that is
// half a second late, and a rejected write waits even less for its shards to be deleted. With the
// real clock, a busy machine can delay any drive that much.
func withFakeClock(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour) // let background work finish, since the fake clock stops when the test returns
		test(t)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantKind(t *testing.T, err error, k kind.Kind) {
	t.Helper()
	if kind.Of(err) != k || err == nil {
		t.Fatalf("got error %v of kind %d, want kind %d", err, kind.Of(err), k)
	}
}

func (s *testStore) randomBytes(n int) []byte {
	b := make([]byte, n)
	for i := 0; i+8 <= n; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], s.rand.Uint64())
	}
	return b
}

// newCustomerKey returns an SSE-C key in which every byte is fill.
func newCustomerKey(t *testing.T, fill byte) *seal.CustomerKey {
	t.Helper()
	raw := bytes.Repeat([]byte{fill}, 32)
	sum := md5.Sum(raw)
	c, err := seal.ParseCustomerKey("AES256", base64.StdEncoding.EncodeToString(raw), base64.StdEncoding.EncodeToString(sum[:]))
	must(t, err)
	return c
}

func (s *testStore) put(key string, body []byte, c *seal.CustomerKey) PutResult {
	s.t.Helper()
	r, err := s.Put(s.t.Context(), PutRequest{Bucket: "b", Key: key, Body: bytes.NewReader(body), Size: int64(len(body)), Customer: c})
	must(s.t, err)
	return r
}

func (s *testStore) get(r GetRequest) ([]byte, *Reader, error) {
	r.Bucket = "b"
	reading, err := s.Get(s.t.Context(), r)
	if err != nil {
		return nil, nil, err
	}
	defer reading.Close()
	var out bytes.Buffer
	n, err := reading.WriteTo(s.t.Context(), &out)
	if err == nil && (n != int64(out.Len()) || n != reading.Length) {
		err = errors.New("WriteTo returned an incorrect byte count")
	}
	return out.Bytes(), reading, err
}

// countShards returns the number of shards on all drives.
func (s *testStore) countShards() int {
	s.t.Helper()
	var n int
	for _, d := range s.drives {
		n += len(s.listDataIDs(d))
	}
	return n
}

// listDataIDs returns the data IDs of all shards on a drive.
func (s *testStore) listDataIDs(d node.Drive) (all []id.Data) {
	s.t.Helper()
	page, err := d.List(s.t.Context(), node.Shard{}, 100_000)
	must(s.t, err)
	for _, shard := range page {
		all = append(all, shard.Data)
	}
	return all
}

// eventually polls until ok returns true, and fails the test after 10 seconds.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(10 * time.Second)
	defer deadline.Stop()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-deadline.C:
			t.Fatalf("timed out after 10s waiting for condition: %s", what)
		case <-tick.C:
		}
	}
}

// failingReader reads from r and returns err instead of io.EOF.
type failingReader struct {
	r   io.Reader
	err error
}

func (f failingReader) Read(p []byte) (int, error) {
	n, err := f.r.Read(p)
	if errors.Is(err, io.EOF) {
		err = f.err
	}
	return n, err
}
