package fsm

import "math"

// BucketCounter caches the number of buckets, so that creating a bucket does not scan the table.
//
// The count is local to one replica and is not replicated. A replica without a cached count scans
// the table and gets the same number. The zero value is ready to use. A BucketCounter is not safe
// for concurrent use.
type BucketCounter struct {
	valid bool
	n     int
}

// BucketCountingStore is implemented by a Store that has a BucketCounter. The store must call
// BeforeWrite before each write, and reset the counter when writes are rolled back.
type BucketCountingStore interface {
	BucketCounter() *BucketCounter
}

// BeforeWrite updates the count for a key that is about to be set or deleted.
func (c *BucketCounter) BeforeWrite(r Reader, key []byte, isDelete bool) error {
	if !c.valid || len(key) == 0 || key[0] != tableBucket {
		return nil
	}
	exists, err := hasRecord(r, key, "bucket")
	switch {
	case err != nil:
		c.valid = false
	case isDelete && exists:
		c.n--
	case !isDelete && !exists:
		c.n++
	}
	return err
}

// countBuckets returns the number of buckets.
func countBuckets(s Store) (int, error) {
	var t *BucketCounter
	if counting, ok := s.(BucketCountingStore); ok {
		t = counting.BucketCounter()
	}
	if t != nil && t.valid {
		return t.n, nil
	}
	n, err := countKeys(s, []byte{tableBucket}, math.MaxInt)
	if err == nil && t != nil {
		*t = BucketCounter{valid: true, n: n}
	}
	return n, err
}
