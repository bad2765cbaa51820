package wait

import (
	"context"
	"errors"
	"time"
)

// FirstSuccess calls try concurrently for each option, and returns the result of the first call
// that succeeds. It then cancels the other calls, but does not wait for them. The first option
// starts headStart before the others, unless it fails sooner. options must not be empty.
func FirstSuccess[O, R any](ctx context.Context, options []O, headStart time.Duration, try func(context.Context, O) (R, error)) (R, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		result R
		err    error
	}
	outcomes, firstFailed := make(chan outcome, len(options)), make(chan struct{})
	for i, option := range options {
		go func() {
			var o outcome
			if i > 0 {
				SleepOrWake(ctx, headStart, firstFailed)
			}
			if o.err = ctx.Err(); o.err == nil {
				o.result, o.err = try(ctx, option)
			}
			if outcomes <- o; i == 0 && o.err != nil {
				close(firstFailed)
			}
		}()
	}
	var failed outcome
	for range options {
		o := <-outcomes
		if o.err == nil {
			return o.result, nil
		}
		failed.err = errors.Join(failed.err, o.err)
	}
	return failed.result, failed.err
}
