package kms_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/seal"
	"holdfast/seal/kms"
)

// countingKMS counts calls to a KMS, and can block them or make them fail.
type countingKMS struct {
	kms.KMS
	generateCalls, decryptCalls atomic.Int64
	hold                        chan struct{}
	fail                        func() error
}

func (c *countingKMS) GenerateDataKey(ctx context.Context, keyID string, ec seal.Context) (kms.DataKey, error) {
	c.generateCalls.Add(1)
	if c.hold != nil {
		<-c.hold
	}
	if c.fail != nil {
		if err := c.fail(); err != nil {
			return kms.DataKey{}, err
		}
	}
	return c.KMS.GenerateDataKey(ctx, keyID, ec)
}

func (c *countingKMS) Decrypt(ctx context.Context, keyID string, blob []byte, ec seal.Context) (*seal.KMSKey, error) {
	c.decryptCalls.Add(1)
	return c.KMS.Decrypt(ctx, keyID, blob, ec)
}

func newTestCache(t testing.TB, cfg kms.BucketConfig) (*kms.BucketKeyCache, *countingKMS, *fakeClock) {
	t.Helper()
	c := newFakeClock()
	k := newTestKMS(t, newMemStore(), c, "a")
	noError(t, k.Create(t.Context(), "one"))
	cfg.Now = c.Now
	b, err := kms.NewBucketKeyCache(cfg)
	noError(t, err)
	return b, &countingKMS{KMS: k}, c
}

func TestBucketKeyMaxAgeAndMaxUses(t *testing.T) {
	b, k, c := newTestCache(t, kms.BucketConfig{MaxAge: time.Minute, MaxUses: 100})
	write := func() kms.DataKey {
		t.Helper()
		d, err := b.ForWrite(t.Context(), k, "one", contextA)
		noError(t, err)
		return d
	}
	first := write()
	for range 99 {
		write().Key.Zero() // zeroing a copy must not affect the cached key
	}
	if n := k.generateCalls.Load(); n != 1 {
		t.Fatalf("%d calls for 100 objects", n)
	}
	if d := write(); k.generateCalls.Load() != 2 || keysEqual(t, d.Key, first.Key) {
		t.Errorf("the bucket key was used more than MaxUses times")
	}
	c.advance(time.Minute)
	write()
	if k.generateCalls.Load() != 3 {
		t.Error("the bucket key was used after MaxAge")
	}
	for range 10 {
		got, err := b.ForRead(t.Context(), k, "one", first.Blob, contextA)
		if err != nil || !keysEqual(t, got, first.Key) {
			t.Fatal(err)
		}
		got.Zero()
	}
	if n := k.decryptCalls.Load(); n != 1 {
		t.Errorf("%d calls for 10 reads", n)
	}
	if d, err := b.ForWrite(t.Context(), k, "one", seal.Context{"aws:s3:arn": "arn:aws:s3:::other"}); err != nil || keysEqual(t, d.Key, first.Key) || k.generateCalls.Load() != 4 {
		t.Errorf("two buckets share a key: %v", err)
	}
	if _, err := b.ForRead(t.Context(), k, "one", first.Blob, nil); kms.CodeOf(err) != kms.Internal {
		t.Errorf("read with a different context: %v", err)
	}
}

func TestBucketKeysExpireAfterDisable(t *testing.T) {
	b, k, c := newTestCache(t, kms.BucketConfig{MaxAge: time.Minute})
	d, err := b.ForWrite(t.Context(), k, "one", contextA)
	noError(t, err)
	noError(t, k.KMS.(*kms.Builtin).Disable(t.Context(), "one"))
	if _, err := b.ForWrite(t.Context(), k, "one", contextA); err != nil {
		t.Errorf("within MaxAge: %v", err)
	}
	c.advance(time.Minute)
	_, err = b.ForWrite(t.Context(), k, "one", contextA)
	wantCode(t, err, kms.Disabled)
	_, err = b.ForRead(t.Context(), k, "one", d.Blob, contextA)
	wantCode(t, err, kms.Disabled)
	noError(t, k.KMS.(*kms.Builtin).Enable(t.Context(), "one"))
	_, err = b.ForRead(t.Context(), k, "one", d.Blob, contextA)
	noError(t, err)
	noError(t, k.KMS.(*kms.Builtin).Disable(t.Context(), "one"))
	b.Invalidate("two")
	_, err = b.ForRead(t.Context(), k, "one", d.Blob, contextA)
	noError(t, err)
	b.Invalidate("one")
	_, err = b.ForRead(t.Context(), k, "one", d.Blob, contextA)
	wantCode(t, err, kms.Disabled)
}

func TestConcurrentCallersShareKMSCall(t *testing.T) {
	down := errors.New("down")
	for _, try := range []struct {
		what          string
		fails         error // error from the first KMS call
		leaves        bool  // the first caller is canceled
		calls, errors int64
	}{
		{"KMS succeeds", nil, false, 1, 0},
		{"the KMS is down", down, false, 1, 51},
		{"first caller is canceled and the next one retries", context.Canceled, true, 2, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, k, _ := newTestCache(t, kms.BucketConfig{})
			k.hold = make(chan struct{})
			k.fail = func() error {
				if k.generateCalls.Load() == 1 {
					return try.fails
				}
				return nil
			}
			var wait sync.WaitGroup
			var errs atomic.Int64
			ask := func(ctx context.Context) {
				d, err := b.ForWrite(ctx, k, "one", contextA)
				if err != nil {
					errs.Add(1)
					return
				}
				d.Key.Zero()
			}
			first, leave := context.WithCancel(t.Context())
			defer leave()
			wait.Go(func() { ask(first) })
			synctest.Wait()
			for range 50 {
				wait.Go(func() { ask(t.Context()) })
			}
			gone, cancel := context.WithCancel(t.Context())
			cancel()
			if _, err := b.ForWrite(gone, k, "one", contextA); !errors.Is(err, context.Canceled) {
				t.Errorf("canceled caller: %v", err)
			}
			synctest.Wait()
			if try.leaves {
				leave()
			}
			close(k.hold)
			wait.Wait()
			if k.generateCalls.Load() != try.calls || errs.Load() != try.errors {
				t.Errorf("%s: %d calls, %d errors, want %d and %d", try.what, k.generateCalls.Load(), errs.Load(), try.calls, try.errors)
			}
			if _, err := b.ForWrite(t.Context(), k, "one", contextA); err != nil {
				t.Errorf("%s: afterwards: %v", try.what, err)
			}
		})
	}
}

func TestBucketKeyCacheEvictsLRU(t *testing.T) {
	b, k, _ := newTestCache(t, kms.BucketConfig{MaxKeys: 8})
	ask := func(n int) {
		t.Helper()
		_, err := b.ForWrite(t.Context(), k, "one", seal.Context{"n": fmt.Sprint(n)})
		noError(t, err)
	}
	for n := range 100 {
		ask(n)
		ask(0) // used constantly, so never evicted
	}
	if n := k.generateCalls.Load(); n != 100 {
		t.Errorf("%d calls", n)
	}
	for n := 99; n > 92; n-- {
		ask(n)
	}
	if n := k.generateCalls.Load(); n != 100 {
		t.Errorf("%d calls after requesting the most recent keys, want 100", n)
	}
	ask(92)
	if n := k.generateCalls.Load(); n != 101 {
		t.Errorf("%d calls, want 101: more than eight keys are cached", n)
	}
}

func TestBucketKeysUnderLoad(t *testing.T) {
	b, k, c := newTestCache(t, kms.BucketConfig{MaxUses: 7, MaxKeys: 3, MaxAge: 10 * time.Millisecond})
	var wait sync.WaitGroup
	for n := range 8 {
		wait.Go(func() {
			for i := range 200 {
				ec := seal.Context{"n": fmt.Sprint((n + i) % 5)}
				d, err := b.ForWrite(t.Context(), k, "one", ec)
				if err != nil {
					t.Error(err)
					return
				}
				got, err := b.ForRead(t.Context(), k, "one", d.Blob, ec)
				if err != nil || !keysEqual(t, got, d.Key) {
					t.Errorf("read: %v", err)
					return
				}
				if i%10 == 0 {
					b.Invalidate("")
					c.advance(time.Millisecond)
				}
			}
		})
	}
	wait.Wait()
}
