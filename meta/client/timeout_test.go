package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestLazyTimeoutBehavesLikeWithTimeout(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(ctx *lazyTimeout, cancelParent func())
		after   time.Duration
		want    error
	}{
		{"first used late", func(*lazyTimeout, func()) { time.Sleep(time.Second) }, time.Minute, context.DeadlineExceeded},
		{"canceled before use", func(ctx *lazyTimeout, _ func()) { ctx.cancel() }, 0, context.Canceled},
		{"canceled during use", func(ctx *lazyTimeout, _ func()) { time.AfterFunc(time.Second, ctx.cancel) }, time.Second, context.Canceled},
		{"parent canceled", func(_ *lazyTimeout, cancel func()) { time.AfterFunc(time.Second, cancel) }, time.Second, context.Canceled},
	} {
		synctest.Test(t, func(t *testing.T) {
			parent, cancelParent := context.WithCancel(t.Context())
			defer cancelParent()
			start, ctx := time.Now(), withLazyTimeout(parent, time.Minute)
			c.prepare(ctx, cancelParent)
			child, cancelChild := context.WithCancel(ctx)
			defer cancelChild()
			<-child.Done()
			if elapsed := time.Since(start); elapsed != c.after || ctx.Err() != c.want || context.Cause(child) != c.want {
				t.Errorf("%s: got %v after %s, want %v after %s", c.name, ctx.Err(), elapsed, c.want, c.after)
			}
		})
	}
}
