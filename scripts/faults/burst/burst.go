package burst

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
)

// Config says what a Load is made of.
type Config struct {
	Fronts *load.Fronts
	Bucket string
	Seed   uint64
	// Clients is how many do one operation at a time each.
	Clients int
	// DataShards is the k of the cluster's scheme: the lengths of objects follow from it.
	DataShards int
}

// Load is the clients, and all that they know.
type Load struct {
	cfg        Config
	generator  generator
	kinds      []kind
	boundaries []int64
	clients    []*client
	aim        atomic.Pointer[load.Front]

	mu     sync.Mutex
	writes []*key         // the key of each write: its number is the place here, from 1 on
	wrong  []string       // what must not be
	done   map[string]int // operations that went well
	failed map[string]int // the others, by operation and error

	acked, refused, doubtful atomic.Int64 // writes by their answer
	reads, objects, bytes    atomic.Int64 // compared: during bursts, and whole objects and their bytes while nobody wrote
	lost                     atomic.Int64 // all that is wrong; the first are in wrong
	bursting, verifying      atomic.Int64 // nanoseconds
}

// New makes the bucket. No client runs yet.
func New(ctx context.Context, cfg Config) (*Load, error) {
	l := &Load{cfg: cfg, boundaries: boundaries(cfg.DataShards), done: map[string]int{}, failed: map[string]int{}}
	var err error
	if l.generator, err = newGenerator(cfg.Seed); err != nil {
		return nil, err
	}
	if l.kinds, err = kinds(cfg.Seed); err != nil {
		return nil, err
	}
	for n := range cfg.Clients {
		l.clients = append(l.clients, newClient(l, n))
	}
	return l, l.retry(ctx, func(ctx context.Context) error {
		err := cfg.Fronts.Next().Core().MakeBucket(ctx, cfg.Bucket, minio.MakeBucketOptions{})
		if err != nil && minio.ToErrorResponse(err).Code == "BucketAlreadyOwnedByYou" {
			return nil // an attempt without an answer had made it
		}
		return err
	})
}

const (
	// patience is how long a request is repeated while no node is struck.
	patience = 90 * time.Second
	// retryPause lies between two attempts.
	retryPause = 200 * time.Millisecond
)

// retry repeats a request until it has a clear answer.
func (l *Load) retry(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for last := error(nil); ; {
		err := do(ctx)
		if err == nil || load.Refused(err) {
			return err
		}
		if last == nil || ctx.Err() == nil { // the end of patience says less than the error before
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(retryPause):
		}
	}
}

// Start lets all clients run at the same moment. Most requests go through one node, whose buffers are then shared by many; nil: all
// nodes in turn. stop lets each client end its operation, and waits for that.
func (l *Load) Start(ctx context.Context, through *load.Front) (stop func()) {
	l.aim.Store(through)
	began, over := time.Now(), atomic.Bool{}
	var running sync.WaitGroup
	for _, c := range l.clients {
		running.Go(func() {
			for n := 0; !over.Load() && ctx.Err() == nil; n++ {
				c.next(ctx, n)
			}
		})
	}
	return func() {
		over.Store(true)
		running.Wait()
		l.bursting.Add(int64(time.Since(began)))
	}
}

// write is the number of another write of a key.
func (l *Load) write(k *key) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, k)
	return uint64(len(l.writes))
}

// owner names a write for those who find its bytes.
func (l *Load) owner(write uint64) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if write == 0 || write > uint64(len(l.writes)) {
		return ""
	}
	return l.writes[write-1].name
}

// maxWrong is how many wrong objects are described.
const maxWrong = 30

// violate notes that a key has something that must not be: once, and then the key is left as it is.
func (l *Load) violate(k *key, format string, args ...any) {
	if !k.condemn() {
		return
	}
	l.lost.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.wrong) < maxWrong {
		l.wrong = append(l.wrong, fmt.Sprintf(format, args...))
		fmt.Println("  WRONG:", l.wrong[len(l.wrong)-1])
	}
}

// count counts an operation by what became of it.
func (l *Load) count(op string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.done[op]++
	} else {
		l.failed[op+": "+load.Label(err)]++
	}
}

// Judge is an error if anything was found that must not be.
func (l *Load) Judge() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.wrong) == 0 {
		return nil
	}
	return errors.New(strings.Join(l.wrong, "\n"))
}

// Operations returns the number of operations of each kind. It fails if every attempt of one kind
// failed. A kind that was never attempted only misses a limit: slow clients may not get to it.
func (l *Load) Operations() (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := func(counts map[string]int) string {
		var all []string
		for _, what := range slices.Sorted(maps.Keys(counts)) {
			all = append(all, fmt.Sprintf("%d × %s", counts[what], what))
		}
		return strings.Join(all, ", ")
	}
	for _, op := range []string{"put", "copy", "send part", "copy part", "complete", "delete", "get", "get range"} {
		if l.done[op] > 0 {
			continue
		}
		for failure := range l.failed {
			if strings.HasPrefix(failure, op+": ") {
				return list(l.done), fmt.Errorf("burst: no %q went well: %s", op, list(l.failed))
			}
		}
		if err := limit.Missed("burst: no %q was attempted", op); err != nil {
			return list(l.done), err
		}
	}
	return list(l.done) + "; failed: " + list(l.failed), nil
}

// Done is the clients' part of the page of a run.
func (l *Load) Done() report.Done {
	return report.Done{
		Writes: l.acked.Load(), Refused: l.refused.Load(), Doubtful: l.doubtful.Load(), Reads: l.reads.Load() + l.objects.Load(),
		Wrong: int(l.lost.Load()), Under: time.Duration(l.bursting.Load()), Checked: time.Duration(l.verifying.Load()),
	}
}

// Compared is how many whole objects were read while nobody wrote, and their bytes.
func (l *Load) Compared() (objects, bytes int64) { return l.objects.Load(), l.bytes.Load() }

func (l *Load) chance(n int) *rand.Rand { return rand.New(rand.NewPCG(l.cfg.Seed, uint64(n)+1)) }
