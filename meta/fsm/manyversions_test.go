package fsm

import (
	"encoding/binary"
	"testing"

	"holdfast/proto/metapb"
)

// accessCountingStore counts all calls to a store and its iterators.
type accessCountingStore struct {
	*MapStore
	n int
}

func (c *accessCountingStore) Get(k []byte) ([]byte, error) { c.n++; return c.MapStore.Get(k) }
func (c *accessCountingStore) Set(k, v []byte) error        { c.n++; return c.MapStore.Set(k, v) }
func (c *accessCountingStore) Delete(k []byte) error        { c.n++; return c.MapStore.Delete(k) }
func (c *accessCountingStore) Iterate(p []byte) Iterator {
	c.n++
	return &accessCountingIterator{c.MapStore.Iterate(p), &c.n}
}

type accessCountingIterator struct {
	Iterator
	n *int
}

func (i *accessCountingIterator) Seek(k []byte) { *i.n++; i.Iterator.Seek(k) }
func (i *accessCountingIterator) Next()         { *i.n++; i.Iterator.Next() }

func TestOperationCostIsIndependentOfVersionCount(t *testing.T) {
	few, many := costsWithVersions(t, 20), costsWithVersions(t, 20_000)
	for op, n := range few {
		if many[op] != n || n == 0 {
			t.Errorf("%s accesses the store %d times with 20 versions and %d times with 20,000", op, n, many[op])
		}
	}
}

// costMeter records the number of store accesses of each operation on a key.
type costMeter struct {
	t     *testing.T
	s     *accessCountingStore
	index uint64
	all   map[string]int
}

func newCostMeter(t *testing.T) *costMeter {
	return &costMeter{t: t, s: &accessCountingStore{MapStore: NewMapStore()}, all: map[string]int{}}
}

func (m *costMeter) command(op string, c *metapb.Command) {
	m.t.Helper()
	m.index++
	c.NowMs, c.Bucket, c.Key = 1, numberedID(1), "key"
	m.s.n = 0
	if r, err := Apply(m.s, 1, m.index, c); err != nil || r.Kind != 0 {
		m.t.Fatalf("%s: %v %v", op, r, err)
	}
	m.all[op] = m.s.n
}

func (m *costMeter) query(op string, q *metapb.Query) {
	m.t.Helper()
	q.Bucket, q.Key = numberedID(1), "key"
	m.s.n = 0
	if a, err := Answer(m.s, 1, q); err != nil || a.Kind != 0 {
		m.t.Fatalf("%s: %v %v", op, a, err)
	}
	m.all[op] = m.s.n
}

func (m *costMeter) put(i int) {
	m.t.Helper()
	m.command("put", &metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{
		Versioning: metapb.Versioning_ENABLED, Manifest: &metapb.Manifest{VersionId: numberedID(i), Etag: "e"}}}})
}

// numberedID returns a 16-byte ID that encodes i.
func numberedID(i int) []byte { return binary.BigEndian.AppendUint64(make([]byte, 8), uint64(i)) }

// costsWithVersions returns the store accesses of each operation on a key with n versions.
func costsWithVersions(t *testing.T, n int) map[string]int {
	t.Helper()
	m := newCostMeter(t)
	for i := range n {
		m.put(i + 2)
	}
	middle := numberedID(n / 2)
	m.query("get", &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{}}})
	m.query("get by ID", &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{VersionId: middle}}})
	m.query("list", &metapb.Query{Op: &metapb.Query_ListObjects{ListObjects: &metapb.ListObjects{Limit: 10}}})
	m.query("list versions", &metapb.Query{Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{Limit: 10}}})
	m.command("hold", &metapb.Command{Op: &metapb.Command_UpdateVersion{UpdateVersion: &metapb.UpdateVersion{VersionId: middle, Tags: new(string)}}})
	m.command("delete by ID", &metapb.Command{Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{Versioning: metapb.Versioning_ENABLED, VersionId: middle}}})
	m.command("delete the current one", &metapb.Command{Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{Versioning: metapb.Versioning_ENABLED, VersionId: numberedID(n + 1)}}})
	m.command("delete", &metapb.Command{Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{Versioning: metapb.Versioning_ENABLED, MarkerId: numberedID(n + 9)}}})
	return m.all
}
