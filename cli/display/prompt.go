package display

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
)

// Prompter asks the user for confirmation on a terminal.
type Prompter struct {
	In  io.Reader
	Out io.Writer // receives prompts and warnings
}

// NewPrompter returns a prompter on the standard input and standard error of cmd.
func NewPrompter(cmd *cobra.Command) Prompter {
	return Prompter{In: cmd.InOrStdin(), Out: cmd.ErrOrStderr()}
}

// IsInteractive reports whether both input and output are terminals. It tests this by querying the
// window size, which fails for non-terminals such as /dev/null.
func (p Prompter) IsInteractive() bool {
	for _, end := range []any{p.In, p.Out} {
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

// Confirm asks a yes/no question and reports whether the user entered "y" or "yes". If there is no
// response within promptTimeout, it returns true, so that the command proceeds as it would in a
// script.
//
// The timeout is for unattended scripts that run with a terminal, as under "ssh -t". Do not use
// Confirm for a step that destroys data.
func (p Prompter) Confirm(ctx context.Context, question string) (bool, error) {
	fmt.Fprintf(p.Out, "If you do not answer within %s, the command continues.\n", Duration(promptTimeout))
	yes, err := p.Ask(ctx, question)
	if errors.Is(err, errPromptTimeout) {
		fmt.Fprintln(p.Out, "holdfast: warning: the prompt timed out; continuing")
		return true, nil
	}
	return yes, err
}

var errPromptTimeout = errors.New("the prompt timed out; no changes were made")

// Ask is like Confirm, but returns errPromptTimeout if there is no response.
func (p Prompter) Ask(ctx context.Context, question string) (bool, error) {
	fmt.Fprint(p.Out, question, " [y/N] ")
	answer := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(p.In).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(text))
	}()
	select {
	case text := <-answer:
		return text == "y" || text == "yes", nil
	case <-ctx.Done():
		return false, ctx.Err()
	case <-time.After(promptTimeout):
		fmt.Fprintln(p.Out)
		return false, errPromptTimeout
	}
}
