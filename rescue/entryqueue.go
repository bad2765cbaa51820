package rescue

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"
	"sync"
)

// entryQueue holds entries in a temporary file, in the order in which they were added. It is safe to
// call add concurrently.
type entryQueue struct {
	space *scratchSpace

	mu   sync.Mutex
	file *os.File // nil while the queue is empty
}

// add appends e, and returns the first error of the queue's scratchSpace.
func (q *entryQueue) add(e *Entry) (err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.file == nil {
		q.file, err = q.space.newFile()
	}
	if err == nil {
		err = json.NewEncoder(q.file).Encode(e)
	}
	q.space.recordError(err)
	return q.space.err()
}

// forEach calls visit for each entry, until visit returns an error.
func (q *entryQueue) forEach(visit func(*Entry) error) error {
	if q.file == nil {
		return q.space.err()
	}
	for lines := json.NewDecoder(bufio.NewReader(io.NewSectionReader(q.file, 0, math.MaxInt64))); ; {
		e := &Entry{}
		if err := lines.Decode(e); err != nil {
			if !errors.Is(err, io.EOF) {
				q.space.recordError(err)
			}
			return q.space.err()
		}
		if err := visit(e); err != nil {
			return err
		}
	}
}
