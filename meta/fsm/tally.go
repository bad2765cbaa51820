package fsm

import "math"

// BucketCounter caches the number of buckets, so that creating a bucket does not scan the table.
//
// The count is local to one replica and is not replicated. A replica without it scans the table and
// gets the same number. The zero value is ready to use. It is not safe for concurrent use.
type Tally struct {
	known bool
	n     int
}

// BucketCountingStore is implemented by a Store that has a BucketCounter. The store must call
// BeforeWrite before each write, and reset the counter when writes are rolled back.
type Tallying interface {
	BucketTally() *Tally
}

// BeforeWrite updates the count for a key that is about to be set or deleted.
func (t *Tally) Note(r Reader, key []byte, deletes bool) error {
	if !t.known || len(key) == 0 || key[0] != tableBucket {
		return nil
	}
	there, err := has(r, key, "bucket")
	switch {
	case err != nil:
		t.known = false
	case deletes && there:
		t.n--
	case !deletes && !there:
		t.n++
	}
	return err
}

// countBuckets returns the number of buckets.
func countBuckets(s Store) (int, error) {
	var t *Tally
	if keeper, ok := s.(Tallying); ok {
		t = keeper.BucketTally()
	}
	if t != nil && t.known {
		return t.n, nil
	}
	n, err := countKeys(s, []byte{tableBucket}, math.MaxInt)
	if err == nil && t != nil {
		*t = Tally{known: true, n: n}
	}
	return n, err
}
