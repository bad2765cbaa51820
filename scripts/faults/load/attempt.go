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
	// The pauses between attempts double from one to the other, with jitter.
	firstPause, lastPause = 20 * time.Millisecond, 250 * time.Millisecond
)

// attemptTimeout returns how long one request may take before it counts as hung and fails the run.
func attemptTimeout() time.Duration { return limit.Relaxed(10 * time.Second) }

// retryTimeout returns how long an operation is retried before it fails the run.
func retryTimeout() time.Duration { return limit.Relaxed(30 * time.Second) }

// verdict is what became of an attempt.
type verdict int

const (
	done     verdict = iota
	refused          // a clear no: nothing happened
	unclear          // no answer, or one that leaves open whether it happened
	overload         // 503 SlowDown and the like before anything was begun: treated as unclear all the same
)

// judge reads an attempt's error.
func judge(err error) verdict {
	if err == nil {
		return done
	}
	if skewed(err) {
		return unclear // of this node's clock, not of the request: others are asked
	}
	var resp minio.ErrorResponse
	if errors.As(err, &resp) && resp.StatusCode >= 400 && resp.StatusCode < 500 && resp.StatusCode != http.StatusRequestTimeout {
		return refused
	}
	return unclear
}

// Label names an error for the summary: few names, no keys.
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

// outcome is what became of an operation.
type outcome struct {
	verdict  verdict
	err      error
	doubtful bool // an attempt got no answer: it may still happen
}

// operate tries until there is a clear answer, or retryTimeout or ctx ends. through is a front to use for
// all attempts; nil: any that is well.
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
			// Promised is what the other nodes do: the time begins when one of them is asked.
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

// watch tells of a request that takes longer than it should while it does.
func (l *Load) watch(front *Front) *time.Timer {
	return time.AfterFunc(slowAttempt, func() {
		if l.cfg.OnSlow != nil && l.fronts.condition(front) == Well {
			l.cfg.OnSlow(front.Name)
		}
	})
}

// slowAttempt is what is told to OnSlow.
const slowAttempt = 3 * time.Second

// tell is an attempt for those who ask why an operation took so long.
func tell(front *Front, took time.Duration, err error) string {
	text := fmt.Sprintf("%s %dms", front.Name, took.Milliseconds())
	if err != nil {
		text += " " + Label(err)
	}
	return text
}

// stubbornAttempts is how often a front that was struck is asked for one operation.
const stubbornAttempts = 3

// worst is the condition that excuses most.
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

// Refused reports whether an error is a clear no: nothing happened. Any other error leaves open whether it did.
func Refused(err error) bool { return err != nil && (judge(err) == refused || skewed(err)) }

// skewed reports whether a node refused a signature because its clock and ours differ: nothing happened.
func skewed(err error) bool {
	return err != nil && minio.ToErrorResponse(err).Code == "RequestTimeTooSkewed"
}
