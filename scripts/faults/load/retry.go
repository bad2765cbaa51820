package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/limit"
)

const (
	// The delay between attempts doubles from minBackoff to maxBackoff, with jitter.
	minBackoff, maxBackoff = 20 * time.Millisecond, 250 * time.Millisecond
)

// attemptTimeout returns the time limit for one request. A request that exceeds it is considered
// hung and fails the test run.
func attemptTimeout() time.Duration { return limit.Relaxed(10 * time.Second) }

// retryTimeout returns how long an operation is retried. If it has not succeeded by then, the test
// run fails.
func retryTimeout() time.Duration { return limit.Relaxed(30 * time.Second) }

// attemptResult classifies the result of one request.
type attemptResult int

const (
	succeeded     attemptResult = iota
	rejected                    // definitely not applied
	indeterminate               // no response, or one that does not reveal whether it was applied
	overload                    // 503 SlowDown and similar; currently classified as indeterminate
)

// classifyError converts the error from one request to an attemptResult.
func classifyError(err error) attemptResult {
	if err == nil {
		return succeeded
	}
	if isClockSkew(err) {
		return indeterminate // caused by this node's clock, so retry on another node
	}
	var resp minio.ErrorResponse
	if errors.As(err, &resp) && resp.StatusCode >= 400 && resp.StatusCode < 500 && resp.StatusCode != http.StatusRequestTimeout {
		return rejected
	}
	return indeterminate
}

// ErrorLabel returns a short, low-cardinality name for an error, for use in summaries.
func ErrorLabel(err error) string {
	var resp minio.ErrorResponse
	var network net.Error
	switch {
	case errors.As(err, &resp) && resp.StatusCode != 0:
		return fmt.Sprintf("%d %s", resp.StatusCode, resp.Code)
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "canceled"
	}
	return "connection"
}

// outcome is the result of an operation after all attempts.
type outcome struct {
	result        attemptResult
	err           error
	mayStillApply bool // an attempt had no definite response and may be applied later
}

// runWithRetry calls the send callback until it gets a definite response, retryTimeout expires or
// ctx is done. If pinned is not nil, all attempts use that node. Otherwise each attempt uses the
// next healthy node.
func (l *Load) runWithRetry(ctx context.Context, op string, r *rand.Rand, pinned *Front, send func(context.Context, *minio.Core) error) outcome {
	begin := time.Now()
	backoff, out := minBackoff, outcome{}
	var attempts []string
	for n := 1; ; n++ {
		front := pinned
		if front == nil {
			front = l.fronts.Next()
		}
		started := time.Now()
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout())
		watch := l.startSlowTimer(front)
		out.err = send(attempt, front.core)
		watch.Stop()
		cancel()
		took := time.Since(started)
		out.result = classifyError(out.err)
		attempts = append(attempts, formatAttempt(front, took, out.err))
		condition := l.fronts.worstConditionSince(front, started)
		if ctx.Err() == nil {
			l.stats.recordAttempt(op, took, out, front, condition)
		}
		if pinned == nil && (condition == Partitioned || condition == Unresponsive || condition == Absent) {
			// The latency limit applies only to healthy nodes, so do not count the time spent so
			// far.
			begin, attempts = time.Now(), nil
		}
		switch {
		case out.result != indeterminate:
			l.stats.recordOperation(op, begin, attempts, out, pinned != nil)
			return out
		case ctx.Err() != nil:
			out.mayStillApply = out.mayStillApply || !isClockSkew(out.err)
			return out
		}
		out.mayStillApply = out.mayStillApply || !isClockSkew(out.err)
		if time.Since(begin) > retryTimeout() || pinned != nil && n == maxFaultyNodeAttempts {
			l.stats.recordOperation(op, begin, attempts, out, pinned != nil)
			return out
		}
		sleep(ctx, backoff/2+time.Duration(r.Int64N(int64(backoff))))
		backoff = min(2*backoff, maxBackoff)
	}
}

// startSlowTimer returns a timer that calls OnSlow if a request to a healthy node is still in
// flight after slowRequestThreshold.
func (l *Load) startSlowTimer(front *Front) *time.Timer {
	return time.AfterFunc(slowRequestThreshold, func() {
		if l.cfg.OnSlow != nil && l.fronts.condition(front) == Healthy {
			l.cfg.OnSlow(front.Name)
		}
	})
}

// slowRequestThreshold is the request duration after which OnSlow is called.
const slowRequestThreshold = 3 * time.Second

// formatAttempt formats the node, duration and error of one attempt, for use in reports of slow
// operations.
func formatAttempt(front *Front, took time.Duration, err error) string {
	text := fmt.Sprintf("%s %dms", front.Name, took.Milliseconds())
	if err != nil {
		text += " " + ErrorLabel(err)
	}
	return text
}

// maxFaultyNodeAttempts is the maximum number of attempts for an operation that is always sent to
// the same node.
const maxFaultyNodeAttempts = 3

// worseCondition returns the more severe of two conditions.
func worseCondition(a, b Condition) Condition {
	rank := [...]int{Healthy: 0, Partitioned: 1, Stopping: 2, Absent: 3, Unresponsive: 3}
	if rank[b] > rank[a] {
		return b
	}
	return a
}

func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// IsRejected reports whether err proves that the request was not applied. After any other error,
// the outcome is unknown.
func IsRejected(err error) bool {
	return err != nil && (classifyError(err) == rejected || isClockSkew(err))
}

// isClockSkew reports whether a node rejected the request's signature because of clock skew. Such a
// request was not applied.
func isClockSkew(err error) bool {
	return err != nil && minio.ToErrorResponse(err).Code == "RequestTimeTooSkewed"
}
