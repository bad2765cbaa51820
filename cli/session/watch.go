package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/api/admin"
	"holdfast/cli/display"
	"holdfast/cluster/operations"
	"holdfast/internal/wait"
)

// PollStatus fetches the cluster status and passes it to fn. If repeat is set, it keeps polling
// until fn returns true or ctx is canceled. Transient errors do not stop the polling, because the
// watched operation is still running in the cluster.
func (s *Session) PollStatus(ctx context.Context, repeat bool, fn func(*operations.Status) (done bool, err error)) error {
	lastMessage := ""
	for {
		st, err := admin.GetStatus.Call(ctx, s.Client, admin.None{})
		var apiErr *APIError
		switch {
		case ctx.Err() != nil && repeat:
			return nil
		case err != nil && (!repeat || errors.As(err, &apiErr) && apiErr.isPermanent()):
			return err
		case err != nil:
			if text := err.Error(); text != lastMessage && !s.JSON {
				lastMessage = text
				fmt.Fprintf(s.Out, "%s; retrying\n", text)
			}
		default:
			lastMessage = ""
			if done, err := fn(&st); done || err != nil || !repeat {
				return err
			}
		}
		if wait.Sleep(ctx, s.Interval) != nil {
			return nil
		}
	}
}

// errInterrupted is returned when the user interrupts a wait, so that scripts do not mistake the
// interruption for completion.
var errInterrupted = errors.New("interrupted; the operation continues in the cluster (run the command again to follow its progress)")

// WaitUntil polls the cluster status until fn reports that it is done. It returns errInterrupted if
// ctx is canceled first.
func (s *Session) WaitUntil(ctx context.Context, fn func(*operations.Status) (done bool, err error)) error {
	ended := false
	err := s.PollStatus(ctx, true, func(st *operations.Status) (done bool, err error) {
		ended, err = fn(st)
		return ended, err
	})
	if err == nil && !ended {
		return errInterrupted
	}
	return err
}

// ProgressLine displays a single line of progress. On a terminal, each update overwrites the
// previous one. Otherwise, a new line is printed whenever the text changes.
type ProgressLine struct {
	s    *Session
	last string
}

// NewProgressLine returns an empty progress line on the session's output.
func (s *Session) NewProgressLine() *ProgressLine { return &ProgressLine{s: s} }

// Show replaces the text of the line. It displays nothing if --json is set.
func (p *ProgressLine) Show(text string) {
	switch {
	case p.s.JSON:
		return
	case p.s.Out.Terminal:
		p.s.Out.ReplaceLine(text)
	case text != p.last:
		fmt.Fprintln(p.s.Out, text)
	}
	p.last = text
}

// Finish ends the progress line, so that later output does not overwrite it.
func (p *ProgressLine) Finish() {
	if p.s.Out.Terminal && p.last != "" {
		fmt.Fprintln(p.s.Out)
	}
}

// ShowElapsed displays text until stop is called. On a terminal, it appends the elapsed time. It
// displays nothing if --json is set.
func (p *ProgressLine) ShowElapsed(text string) (stop func()) {
	p.Show(text)
	if p.s.JSON || !p.s.Out.Terminal {
		return func() {}
	}
	done := make(chan struct{})
	go func() {
		start, tick := time.Now(), time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				p.Show(text + ", " + display.Duration(time.Since(start)))
			case <-done:
				return
			}
		}
	}()
	return func() { done <- struct{}{} }
}
