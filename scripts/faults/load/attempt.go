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
	firstPause, lastPause = 20 * time.Millisecond, 250 * time.Millisecond
)

// attemptTimeout returns how long one request may take before it counts as hung and fails the run.
func attemptTimeout() time.Duration { return limit.Relaxed(10 * time.Second) }

// retryTimeout returns how long an operation is retried before it fails the run.
func retryTimeout() time.Duration { return limit.Relaxed(30 * time.Second) }

// attemptResult classifies the result of one request.
type verdict int

const (
	done     verdict = iota
	refused          // definitely not applied
	unclear          // no response, or one that does not reveal whether it was applied
	overload         // 503 SlowDown and similar; currently classified as indeterminate
)

// classifyError returns the result that an attempt's error represents.
func judge(err error) verdict {
	if err == nil {
		return done
	}
	if skewed(err) {
		return unclear // caused by this node's clock, so retry on another node
	}
	var resp minio.ErrorResponse
	if errors.As(err, &resp) && resp.StatusCode >= 400 && resp.StatusCode < 500 && resp.StatusCode != http.StatusRequestTimeout {
		return refused
	}
	return unclear
}

// ErrorLabel returns a short, low-cardinality name for an error, for use in summaries.
func Label(err error) string {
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
	verdict  verdict
	err      error
	doubtful bool // an attempt had no definite response and may be applied later
}

// runWithRetry calls f until it gets a definite response, retryTimeout expires or ctx is done. If
// pinned is not nil, all attempts use that node. Otherwise each attempt uses the next healthy node.
func (l *Load) operate(ctx context.Context, op string, r *rand.Rand, through *Front, f func(context.Context, *minio.Core) error) outcome {
	begin := time.Now()
	pause, out := firstPause, outcome{}
	var story []string
	for n := 1; ; n++ {
		front := through
		if front == nil {
			front = l.fronts.Next()
		}
		started := time.Now()
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout())
		watch := l.watch(front)
		out.err = f(attempt, front.core)
		watch.Stop()
		cancel()
		took := time.Since(started)
		out.verdict = judge(out.err)
		story = append(story, tell(front, took, out.err))
		how := l.fronts.since(front, started)
		if ctx.Err() == nil {
			l.stats.attempt(op, took, out, front, how)
		}
		if through == nil && (how == Cut || how == Dead || how == Gone) {
			// The latency limit applies only to healthy nodes, so restart the clock.
			begin, story = time.Now(), nil
		}
		switch {
		case out.verdict != unclear:
			l.stats.operation(op, begin, story, out, through != nil)
			return out
		case ctx.Err() != nil:
			out.doubtful = out.doubtful || !skewed(out.err)
			return out
		}
		out.doubtful = out.doubtful || !skewed(out.err)
		if time.Since(begin) > retryTimeout() || through != nil && n == stubbornAttempts {
			l.stats.operation(op, begin, story, out, through != nil)
			return out
		}
		wait(ctx, pause/2+time.Duration(r.Int64N(int64(pause))))
		pause = min(2*pause, lastPause)
	}
}

// startSlowTimer returns a timer that calls OnSlow if a request to a healthy node is still in
// flight after slowRequestThreshold.
func (l *Load) watch(front *Front) *time.Timer {
	return time.AfterFunc(slowAttempt, func() {
		if l.cfg.OnSlow != nil && l.fronts.condition(front) == Well {
			l.cfg.OnSlow(front.Name)
		}
	})
}

// slowRequestThreshold is the request duration after which OnSlow is called.
const slowAttempt = 3 * time.Second

// formatAttempt describes one attempt, for explaining slow operations.
func tell(front *Front, took time.Duration, err error) string {
	text := fmt.Sprintf("%s %dms", front.Name, took.Milliseconds())
	if err != nil {
		text += " " + Label(err)
	}
	return text
}

// maxFaultyNodeAttempts is the maximum number of attempts for an operation that is pinned to one
// node.
const stubbornAttempts = 3

// worseCondition returns the more severe of two conditions.
func worst(a, b Condition) Condition {
	rank := [...]int{Well: 0, Cut: 1, Going: 2, Gone: 3, Dead: 3}
	if rank[b] > rank[a] {
		return b
	}
	return a
}

func wait(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// IsRejected reports whether err proves that the request was not applied. After any other error,
// the outcome is unknown.
func Refused(err error) bool { return err != nil && (judge(err) == refused || skewed(err)) }

// isClockSkew reports whether a node rejected the request's signature because of clock skew. Such a
// request was not applied.
func skewed(err error) bool {
	return err != nil && minio.ToErrorResponse(err).Code == "RequestTimeTooSkewed"
}
