package accesslog

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/bucket/logging"
)

// fakeTarget records the log objects that it receives.
type fakeTarget struct {
	mu     sync.Mutex
	err    error
	stored []string // bucket name and one "|" per line
}

func (f *fakeTarget) store(_ context.Context, b *Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return f.err
	}
	f.stored = append(f.stored, b.Bucket+" "+strings.Repeat("|", strings.Count(string(b.Bytes()), "\n")))
	return nil
}

func (f *fakeTarget) setError(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

func (f *fakeTarget) takeStored() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	slices.Sort(f.stored) // targets are written concurrently
	all := strings.Join(f.stored, ", ")
	f.stored = nil
	return all
}

func TestLinesAreDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, to, config := New(slog.New(slog.DiscardHandler)), &fakeTarget{}, &logging.Config{Bucket: "logs"}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { l.Run(ctx, to.store); close(ended) }()
		want := func(what string) {
			t.Helper()
			synctest.Wait()
			if got := to.takeStored(); got != what {
				t.Errorf("stored: %q, want %q", got, what)
			}
		}
		add := func(bucket string) { l.Add(config, "logs", &logging.Record{Bucket: bucket, Time: time.Now()}) }

		add("a")
		add("a")
		add("b")
		time.Sleep(flushInterval - time.Second)
		add("a")
		want("")
		time.Sleep(time.Second)
		want("a |||, b |")

		to.setError(errors.New("away"))
		add("a")
		time.Sleep(flushInterval)
		synctest.Wait()
		add("a") // starts a new batch, because the failed one may have been stored
		time.Sleep(retryInterval)
		want("")
		to.setError(nil)
		time.Sleep(flushInterval)
		want("a |, a |")

		time.Sleep(24*time.Hour - time.Duration(time.Now().UnixNano())%(24*time.Hour) - time.Second)
		add("a")
		time.Sleep(time.Second)
		add("a") // the next day
		add("b")
		stop()
		<-ended
		want("a |, a |, b |")
		if delivered, lost := l.Counts(); delivered != 9 || lost != 0 {
			t.Errorf("%d lines are delivered, %d lost", delivered, lost)
		}
	})
}

func TestMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, to, config := New(slog.New(slog.DiscardHandler)), &fakeTarget{err: errors.New("away")}, &logging.Config{Bucket: "logs"}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { l.Run(ctx, to.store); close(ended) }()
		l.Add(config, "logs", &logging.Record{Bucket: "quiet", Time: time.Now()})
		agent, lines := strings.Repeat("a", 64<<10), 0
		for ; lines < 2*maxBufferedBytes/len(agent); lines++ {
			l.Add(config, "logs", &logging.Record{Bucket: "loud", Time: time.Now(), UserAgent: agent})
			if l.mu.Lock(); l.size > maxBufferedBytes {
				t.Fatalf("%d bytes buffered, exceeding the limit", l.size)
			}
			l.mu.Unlock()
		}
		_, lost := l.Counts()
		to.setError(nil)
		stop()
		<-ended
		if delivered, after := l.Counts(); lost == 0 || after != lost || delivered+lost != uint64(lines)+1 || !strings.Contains(to.takeStored(), "quiet |") {
			t.Errorf("of %d lines, %d are delivered, %d lost", lines, delivered, after)
		}
	})
}

func TestLinesExpireAfterMaxAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, to := New(slog.New(slog.DiscardHandler)), &fakeTarget{err: errors.New("away")}
		ctx, stop := context.WithCancel(t.Context())
		go l.Run(ctx, to.store)
		l.Add(&logging.Config{}, "", &logging.Record{Bucket: "a", Time: time.Now()})
		time.Sleep(maxAge + flushInterval + retryInterval)
		synctest.Wait()
		if _, lost := l.Counts(); lost != 1 {
			t.Errorf("%d lines are lost", lost)
		}
		stop()
		synctest.Wait()
	})
}

func TestHungTargetDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, to := New(slog.New(slog.DiscardHandler)), &fakeTarget{}
		ctx, stop := context.WithCancel(t.Context())
		go l.Run(ctx, func(ctx context.Context, b *Batch) error {
			if b.Config.Bucket == "hangs" {
				<-ctx.Done()
				return ctx.Err()
			}
			return to.store(ctx, b)
		})
		for range 3 { // new Config values each time, as after a change to another bucket setting
			l.Add(&logging.Config{Bucket: "hangs"}, "hangs", &logging.Record{Bucket: "a", Time: time.Now()})
			l.Add(&logging.Config{Bucket: "logs"}, "logs", &logging.Record{Bucket: "a", Time: time.Now()})
			l.Add(&logging.Config{Bucket: "logs"}, "logs", &logging.Record{Bucket: "b", Time: time.Now()})
		}
		stop()
		time.Sleep(shutdownTimeout)
		synctest.Wait()
		if got := to.takeStored(); got != "a |||, b |||" {
			t.Errorf("stored: %q", got)
		}
		if delivered, lost := l.Counts(); delivered != 6 || lost != 3 {
			t.Errorf("%d lines are delivered, %d lost", delivered, lost)
		}
	})
}

func TestEvictionSparesSmallBuckets(t *testing.T) {
	l := New(slog.New(slog.DiscardHandler))
	config := &logging.Config{Bucket: "logs"}
	few := func() { l.Add(config, "", &logging.Record{Bucket: "few", Time: time.Now()}) }
	few()
	for range 10_000 {
		l.Add(config, "", &logging.Record{Bucket: "many", URI: strings.Repeat("x", 8<<10), Time: time.Now()})
		if l.size > maxBufferedBytes {
			t.Fatalf("%d bytes buffered, exceeding the limit", l.size)
		}
	}
	few()
	kept := 0
	for _, b := range l.pending {
		if b.Bucket == "few" {
			kept += int(b.count)
		}
	}
	if _, lost := l.Counts(); lost == 0 || kept != 2 {
		t.Errorf("%d lines lost, %d lines of the small bucket kept", lost, kept)
	}
	l.discardIf(func(*Batch) bool { return true })
	if l.size != 0 || len(l.open) != 0 {
		t.Errorf("%d bytes and %d batches remain", l.size, len(l.open))
	}
}
