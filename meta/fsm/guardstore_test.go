package fsm

import (
	"bytes"
	"hash/maphash"

	"holdfast/proto/metapb"
)

// guardStore is a MapStore that enforces the Store contract. It poisons each returned slice on the
// next call, allows only one open iterator and no writes while it is open, and checksums the slices
// passed to it to detect later modification.
type guardStore struct {
	*MapStore
	t        failer
	returned []byte
	open     bool
	writes   int
	retained []retainedSlice
}

// failer is the interface common to testing.T and rapid.T.
type failer interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

type retainedSlice struct {
	b   []byte
	sum uint64
}

var hashSeed = maphash.MakeSeed()

func newGuardStore(t failer) *guardStore { return &guardStore{MapStore: NewMapStore(), t: t} }

func (s *guardStore) poisonReturned() {
	for i := range s.returned {
		s.returned[i] ^= 0x5a
	}
	s.returned = nil
}

func (s *guardStore) returnCopy(b []byte) []byte {
	s.poisonReturned()
	s.returned = bytes.Clone(b)
	return s.returned
}

func (s *guardStore) Get(key []byte) ([]byte, error) {
	b, err := s.MapStore.Get(key)
	if b == nil {
		s.poisonReturned()
		return nil, err
	}
	return s.returnCopy(b), err
}

func (s *guardStore) recordWrite(b []byte) {
	if s.open {
		s.t.Fatal("write while an iterator is open")
	}
	s.poisonReturned()
	s.retained = append(s.retained, retainedSlice{b, maphash.Bytes(hashSeed, b)})
}

func (s *guardStore) Set(key, value []byte) error {
	s.writes++
	s.recordWrite(key)
	s.recordWrite(value)
	if len(value) == 0 {
		s.t.Fatalf("an empty value under %q", key)
	}
	return s.MapStore.Set(key, value)
}

func (s *guardStore) Delete(key []byte) error {
	s.writes++
	s.recordWrite(key)
	return s.MapStore.Delete(key)
}

func (s *guardStore) Iterate(prefix []byte) Iterator {
	if s.open {
		s.t.Fatal("two iterators are open")
	}
	s.open = true
	return &guardIterator{Iterator: s.MapStore.Iterate(prefix), s: s}
}

type guardIterator struct {
	Iterator
	s    *guardStore
	last []byte
}

func (i *guardIterator) Seek(key []byte) {
	if i.last != nil && bytes.Compare(key, i.last) < 0 {
		i.s.t.Fatalf("seek backwards from %q to %q", i.last, key)
	}
	i.last = bytes.Clone(key)
	i.s.poisonReturned()
	i.Iterator.Seek(key)
}

func (i *guardIterator) Next() {
	i.last = bytes.Clone(i.Iterator.Key())
	i.s.poisonReturned()
	i.Iterator.Next()
}

func (i *guardIterator) Value() ([]byte, error) {
	b, err := i.Iterator.Value()
	return i.s.returnCopy(b), err
}

func (i *guardIterator) Close() { i.s.open = false; i.s.poisonReturned() }

// apply runs a command with the given batch size. It checks that a rejected command wrote nothing
// and that no iterator was left open.
func (s *guardStore) apply(batch int, index uint64, cmd *metapb.Command) *metapb.Result {
	s.t.Helper()
	s.writes = 0
	a := applier{s: s, group: 1, index: index, cmd: cmd, batch: batch, maxRecordBytes: maxPartBytes}
	if batch < releaseBatch {
		a.maxRecordBytes = 100 * batch // roughly batch parts per record
	}
	res, err := a.apply()
	if err != nil {
		s.t.Fatalf("apply %d %v: %v", index, cmd, err)
	}
	s.Observe(cmd, res)
	if s.open {
		s.t.Fatalf("%v left an iterator open", cmd)
	}
	if res.Kind != 0 && s.writes > 0 && cmd.GetCloseBucket() == nil {
		s.t.Fatalf("%v was rejected (%s) after %d writes", cmd, res.Message, s.writes)
	}
	return res
}

func (s *guardStore) checkRetainedUnchanged() {
	for _, k := range s.retained {
		if maphash.Bytes(hashSeed, k.b) != k.sum {
			s.t.Fatalf("a slice given to the store was changed: %q", k.b)
		}
	}
	s.retained = s.retained[:0]
}
