package object

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/metapb"
)

// hookedEngine is a second engine on the same groups whose commands can be intercepted.
type hookedEngine struct {
	*Engine
	Metadata
	intercept func(group uint32, cmd *metapb.Command, apply func() (*metapb.Result, error)) (*metapb.Result, error)
}

func (e *hookedEngine) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	apply := func() (*metapb.Result, error) { return e.Metadata.Apply(ctx, group, cmd) }
	if e.intercept == nil {
		return apply()
	}
	return e.intercept(group, cmd, apply)
}

func (s *testStore) newHookedEngine() *hookedEngine {
	s.t.Helper()
	f := &hookedEngine{Metadata: s.meta}
	config := s.cfg
	config.Metadata = f
	var err error
	f.Engine, err = New(config)
	must(s.t, err)
	return f
}

// beforeFirstCommand runs fn once, before the first command that satisfies match.
func (e *hookedEngine) beforeFirstCommand(match func(*metapb.Command) bool, fn func()) {
	var once sync.Once
	e.intercept = func(_ uint32, cmd *metapb.Command, apply func() (*metapb.Result, error)) (*metapb.Result, error) {
		if match(cmd) {
			once.Do(fn)
		}
		return apply()
	}
}

func (e *hookedEngine) putObject(ctx context.Context, bucket, key string) error {
	_, err := e.Put(ctx, PutRequest{Bucket: bucket, Key: key, Body: strings.NewReader("x"), Size: 1})
	return err
}

// TestDelayedDeletionKeepsRecreatedBucket covers an SDK that retries a deletion and recreates the
// bucket while the first request is still pending.
func TestDelayedDeletionKeepsRecreatedBucket(t *testing.T) {
	s := newStore(t)
	late := s.newHookedEngine()
	late.beforeFirstCommand(func(cmd *metapb.Command) bool { return cmd.GetMarkBucket() != nil }, func() {
		must(t, s.DeleteBucket(t.Context(), "b"))
		must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"}))
	})
	wantKind(t, late.DeleteBucket(t.Context(), "b"), kind.NoSuchBucket)
	_, err := s.UpdateBucket(t.Context(), "b", BucketChange{Documents: map[string][]byte{"cors": []byte("x")}})
	must(t, err)
	must(t, s.newHookedEngine().putObject(t.Context(), "b", "k"))
}

// startFailingDeletion starts a deletion that fails in one group, and pauses it just before it
// reopens the bucket. The returned function resumes the deletion and waits for it to finish.
func (s *testStore) startFailingDeletion() (finish func()) {
	s.t.Helper()
	f := s.newHookedEngine()
	reached, resume, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	var once sync.Once
	f.intercept = func(group uint32, cmd *metapb.Command, apply func() (*metapb.Result, error)) (*metapb.Result, error) {
		if cmd.GetCloseBucket() != nil && group == 1 {
			return nil, kind.New(kind.Unavailable, "no leader")
		}
		if cmd.GetOpenBucket() != nil {
			once.Do(func() { close(reached) })
			<-resume
		}
		return apply()
	}
	go func() {
		defer close(done)
		if err := f.DeleteBucket(s.t.Context(), "b"); !kind.Is(err, kind.Unavailable) {
			s.t.Errorf("deletion with an unavailable group: %v", err)
		}
	}()
	<-reached
	return sync.OnceFunc(func() { close(resume); <-done })
}

// TestCanceledDeletionDoesNotUndoAnother lets a failed deletion try to reopen the bucket after a
// second deletion has closed it permanently.
func TestCanceledDeletionDoesNotUndoAnother(t *testing.T) {
	s := newStore(t)
	finish := s.startFailingDeletion()
	f := s.newHookedEngine()
	f.beforeFirstCommand(func(cmd *metapb.Command) bool { return cmd.GetDeleteBucket() != nil }, finish)
	must(t, f.DeleteBucket(t.Context(), "b"))
	wantKind(t, s.newHookedEngine().putObject(t.Context(), "b", "k"), kind.NoSuchBucket)
}

// TestWriteToDeletedBucketIsRejected lets a failed deletion try to reopen a deleted bucket while a
// write still holds the old bucket record.
func TestWriteToDeletedBucketIsRejected(t *testing.T) {
	s := newStore(t)
	finish := s.startFailingDeletion()
	f := s.newHookedEngine()
	f.beforeFirstCommand(func(cmd *metapb.Command) bool { return cmd.GetPutVersion() != nil }, func() {
		must(t, s.DeleteBucket(t.Context(), "b"))
		finish()
	})
	for i := range 8 { // cover keys in all groups
		wantKind(t, f.putObject(t.Context(), "b", fmt.Sprint(i)), kind.NoSuchBucket)
	}
}

// TestDeleteBucketDoesNotWaitForUnreachableGroup checks that the deletion tries the group once and
// then reopens the bucket.
func TestDeleteBucketDoesNotWaitForUnreachableGroup(t *testing.T) {
	s := newStore(t)
	f := s.newHookedEngine()
	var mu sync.Mutex
	asked := 0
	f.intercept = func(group uint32, _ *metapb.Command, apply func() (*metapb.Result, error)) (*metapb.Result, error) {
		if group != 1 {
			return apply()
		}
		mu.Lock()
		defer mu.Unlock()
		asked++
		return nil, kind.New(kind.Unavailable, "no leader")
	}
	wantKind(t, f.DeleteBucket(t.Context(), "b"), kind.Unavailable)
	if asked > 2 {
		t.Errorf("the group received %d close and open commands, want at most 2", asked)
	}
}

// crashAtCommand makes the nth command and all later ones fail. If applyFirst is set, the nth
// command is applied and only its response is lost.
func (e *hookedEngine) crashAtCommand(n int, applyFirst bool) (crashed func() bool) {
	var mu sync.Mutex
	count := 0
	e.intercept = func(_ uint32, _ *metapb.Command, apply func() (*metapb.Result, error)) (*metapb.Result, error) {
		mu.Lock()
		defer mu.Unlock()
		count++
		if count < n {
			return apply()
		}
		if count == n && applyFirst {
			_, _ = apply()
		}
		return nil, kind.New(kind.Unavailable, "the node has died")
	}
	return func() bool { mu.Lock(); defer mu.Unlock(); return count >= n }
}

// TestCrashedDeletionIsResolvedByNextRequest crashes a deletion at every step and follows it with a
// write, a deletion or a creation.
func TestCrashedDeletionIsResolvedByNextRequest(t *testing.T) {
	next := map[string]func(f *hookedEngine, ctx context.Context) error{
		"a write":    func(f *hookedEngine, ctx context.Context) error { return f.putObject(ctx, "b", "k") },
		"a deletion": func(f *hookedEngine, ctx context.Context) error { return f.DeleteBucket(ctx, "b") },
		"a creation": func(f *hookedEngine, ctx context.Context) error {
			return f.CreateBucket(ctx, CreateBucketRequest{Name: "b", Owner: "root"})
		},
	}
	for name, come := range next {
		t.Run(name, func(t *testing.T) {
			for n := 1; ; n++ {
				ended := false
				for _, answerOnly := range []bool{false, true} {
					synctest.Test(t, func(t *testing.T) {
						s := newStore(t)
						f := s.newHookedEngine()
						died := f.crashAtCommand(n, answerOnly)
						err := f.DeleteBucket(t.Context(), "b")
						if ended = !died(); ended {
							must(t, err)
							return
						}
						err = come(s.newHookedEngine(), t.Context())
						if err != nil && !kind.Is(err, kind.NoSuchBucket) && !kind.Is(err, kind.BucketOwnedByYou) {
							t.Fatalf("crash at command %d: %v", n, err)
						}
						err = s.newHookedEngine().CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"})
						if err != nil && !kind.Is(err, kind.BucketOwnedByYou) {
							t.Fatalf("crash at command %d, then CreateBucket: %v", n, err)
						}
						for i := range 8 {
							must(t, s.newHookedEngine().putObject(t.Context(), "b", fmt.Sprint(i)))
						}
					})
				}
				if ended {
					if n < 10 {
						t.Fatalf("the deletion sent only %d commands", n-1)
					}
					return
				}
			}
		})
	}
}

// injectRandomFaults randomly delays commands, drops them, or applies them after the caller has
// given up.
func (e *hookedEngine) injectRandomFaults(r *rand.Rand, late *sync.WaitGroup) {
	var mu sync.Mutex
	draw := func(n int) int { mu.Lock(); defer mu.Unlock(); return r.IntN(n) }
	slow := time.Duration(1+draw(60)) * time.Millisecond
	unlucky := 5 + draw(100)
	wait := func() { time.Sleep(time.Duration(draw(int(slow)))) }
	e.intercept = func(_ uint32, _ *metapb.Command, apply func() (*metapb.Result, error)) (*metapb.Result, error) {
		wait()
		if draw(unlucky) > 0 {
			defer wait()
			return apply()
		}
		if draw(2) == 0 {
			late.Go(func() { wait(); wait(); wait(); _, _ = apply() })
		}
		return nil, kind.New(kind.Unavailable, "the answer is lost")
	}
}

// TestConcurrentBucketDeleteCreateAndWrite checks that no acknowledged write is lost, and that
// afterwards the bucket either accepts writes or does not exist.
func TestConcurrentBucketDeleteCreateAndWrite(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	rounds := uint64(2000)
	if testing.Short() {
		rounds = 300
	}
	deleted, written := 0, 0
	for seed := range rounds {
		synctest.Test(t, func(t *testing.T) {
			s := newStore(t)
			var mu sync.Mutex
			var acknowledged []string
			uploads := map[string]id.Bucket{}
			var actors, late sync.WaitGroup
			act := func(n uint64, tries int, do func(f *hookedEngine, try int) error, allowed ...kind.Kind) {
				f := s.newHookedEngine()
				r := rand.New(rand.NewPCG(seed, n))
				f.injectRandomFaults(r, &late)
				begin := time.Duration(r.IntN(int(200 * time.Millisecond)))
				actors.Go(func() {
					time.Sleep(begin)
					for try := range tries {
						if err := do(f, try); err != nil && !hasAnyKind(err, append(allowed, kind.Unavailable, kind.NoSuchBucket)) {
							t.Errorf("seed %d, actor %d: %v", seed, n, err)
						}
					}
				})
			}
			remove := func(f *hookedEngine, _ int) error {
				err := f.DeleteBucket(t.Context(), "b")
				if err == nil {
					mu.Lock()
					deleted++
					mu.Unlock()
				}
				return err
			}
			act(1, 2, remove, kind.BucketNotEmpty, kind.Conflict)
			act(2, 2, remove, kind.BucketNotEmpty, kind.Conflict)
			act(3, 2, func(f *hookedEngine, _ int) error {
				return f.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"})
			}, kind.BucketOwnedByYou, kind.Conflict)
			act(4, 2, func(f *hookedEngine, try int) error {
				key := fmt.Sprint(seed, try)
				err := f.putObject(t.Context(), "b", key)
				if err == nil {
					mu.Lock()
					acknowledged = append(acknowledged, key)
					written++
					mu.Unlock()
				}
				return err
			})
			act(5, 1, func(f *hookedEngine, _ int) error {
				b, err := f.catalog.lookupBucket(t.Context(), "b")
				if err != nil {
					return err
				}
				u, err := f.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: "u"})
				if err == nil {
					mu.Lock()
					uploads[u.UploadID] = b.id
					mu.Unlock()
				}
				return err
			})
			actors.Wait()
			late.Wait()
			last := s.newHookedEngine()
			for u, bucket := range uploads {
				if b, err := last.catalog.queryBucket(t.Context(), "b"); err != nil || isDeletionCommitted(b) || string(b.Id) != string(bucket[:]) {
					continue
				}
				_, err := last.PutPart(t.Context(), PartRequest{Bucket: "b", Key: "u", UploadID: u, Number: 1, Body: strings.NewReader("x"), Size: 1})
				if err != nil {
					t.Fatalf("seed %d: PutPart in a surviving bucket: %v", seed, err)
				}
			}
			for _, key := range acknowledged {
				if _, err := last.Head(t.Context(), GetRequest{Bucket: "b", Key: key}); err != nil {
					t.Fatalf("seed %d: an acknowledged write is lost: %v", seed, err)
				}
			}
			for i := range 8 {
				err := last.putObject(t.Context(), "b", fmt.Sprint(i))
				if kind.Is(err, kind.NoSuchBucket) && i == 0 {
					must(t, last.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"}))
					err = last.putObject(t.Context(), "b", fmt.Sprint(i))
				}
				if err != nil {
					t.Fatalf("seed %d: final write: %v", seed, err)
				}
			}
		})
		if t.Failed() {
			return
		}
	}
	if deleted < int(rounds)/4 || written < int(rounds)/4 {
		t.Errorf("in %d rounds %d deletions and %d writes have succeeded", rounds, deleted, written)
	}
}

func hasAnyKind(err error, kinds []kind.Kind) bool {
	for _, k := range kinds {
		if kind.Is(err, k) {
			return true
		}
	}
	return errors.Is(err, context.Canceled)
}
