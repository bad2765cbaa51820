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

	"holdfast/cluster/operate"
)

// asker asks the user at the terminal.
type asker struct {
	in  io.Reader
	out io.Writer // for warnings, too
}

// there reports whether somebody can answer. A file that is no terminal, such as /dev/null, has no window.
func (a asker) there() bool {
	for _, end := range []any{a.in, a.out} {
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

// answerWithin is how long somebody has for an answer. Then the terminal belongs to a script.
const answerWithin = time.Minute

// yes waits for an answer; all but yes is no. Without one, the command goes on as in a script.
func (a asker) yes(ctx context.Context, question string) (bool, error) {
	fmt.Fprint(a.out, question, " [y/N] ")
	answer := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(a.in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(text))
	}()
	select {
	case text := <-answer:
		return text == "y" || text == "yes", nil
	case <-ctx.Done():
		return false, ctx.Err()
	case <-time.After(answerWithin):
		fmt.Fprintln(a.out, "\nholdfast: warning: nobody answered, so the command goes on")
		return true, nil
	}
}

// checkPlace warns of a directory that is hardly meant to be a drive, and asks whether it is. Scripts are not asked: they go on.
func (s *session) checkPlace(ctx context.Context, place url.Values) error {
	var p operate.Place
	if err := s.client.look(ctx, "drives/add", place, &p); err != nil || len(p.Doubts) == 0 {
		return nil //nolint:nilerr // an older server cannot tell, and what else is wrong the change itself says
	}
	for _, doubt := range p.Doubts {
		fmt.Fprintln(s.people.out, "holdfast: warning:", printable(doubt))
	}
	if s.json || !s.people.there() {
		return nil
	}
	fmt.Fprintf(s.people.out, "The file system at %s has %s free of %s.\n", printable(p.Mount), bytesText(p.Free), bytesText(p.Total))
	if yes, err := s.people.yes(ctx, "Add the drive there?"); err != nil {
		return err
	} else if !yes {
		return errors.New("nothing was changed: name a directory on a disk of its own")
	}
	return nil
}
