package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/cluster/operations"
)

// prompter asks the user for confirmation on a terminal.
type prompter struct {
	in  io.Reader
	out io.Writer // receives prompts and warnings
}

// isInteractive reports whether both input and output are terminals. It tests this by querying the
// window size, which fails for non-terminals such as /dev/null.
func (p prompter) isInteractive() bool {
	for _, end := range []any{p.in, p.out} {
		f, ok := end.(*os.File)
		if !ok {
			return false
		}
		if _, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ); err != nil {
			return false
		}
	}
	return true
}

// promptTimeout is how long to wait for a response to a prompt. After that, the command assumes
// that it is being run by a script.
const promptTimeout = time.Minute

// confirm asks a yes/no question and reports whether the user entered "y" or "yes". If there is no
// response within promptTimeout, it returns true, so that the command proceeds as it would in a
// script.
//
// The timeout is for unattended scripts that run with a terminal, as under "ssh -t". Do not use
// confirm for a step that destroys data.
func (p prompter) confirm(ctx context.Context, question string) (bool, error) {
	fmt.Fprintf(p.out, "If you do not answer within %s, the command continues.\n", formatDuration(promptTimeout))
	yes, err := p.ask(ctx, question)
	if errors.Is(err, errPromptTimeout) {
		fmt.Fprintln(p.out, "holdfast: warning: the prompt timed out; continuing")
		return true, nil
	}
	return yes, err
}

var errPromptTimeout = errors.New("the prompt timed out; no changes were made")

// ask is like confirm, but returns errPromptTimeout if there is no response.
func (p prompter) ask(ctx context.Context, question string) (bool, error) {
	fmt.Fprint(p.out, question, " [y/N] ")
	answer := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(p.in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(text))
	}()
	select {
	case text := <-answer:
		return text == "y" || text == "yes", nil
	case <-ctx.Done():
		return false, ctx.Err()
	case <-time.After(promptTimeout):
		fmt.Fprintln(p.out)
		return false, errPromptTimeout
	}
}

// confirmDriveLocation warns if a directory looks unsuitable for a drive, and asks the user for
// confirmation. Non-interactive runs only print the warning.
func (s *session) confirmDriveLocation(ctx context.Context, query url.Values) error {
	var p operations.Location
	if err := s.client.get(ctx, "drives/add", query, &p); err != nil || len(p.Doubts) == 0 {
		return nil //nolint:nilerr // older servers lack this check, and the add request reports any other error
	}
	for _, warning := range p.Doubts {
		fmt.Fprintln(s.prompt.out, "holdfast: warning:", printable(warning))
	}
	if s.json || !s.prompt.isInteractive() {
		return nil
	}
	fmt.Fprintf(s.prompt.out, "The file system at %s has %s free of %s.\n", printable(p.Mount), formatBytes(p.Free), formatBytes(p.Total))
	if yes, err := s.prompt.confirm(ctx, "Add the drive there?"); err != nil {
		return err
	} else if !yes {
		return errors.New("canceled; no changes were made")
	}
	return nil
}
