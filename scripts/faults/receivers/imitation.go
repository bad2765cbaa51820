package receivers

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

// An emulator is a fake server that runs as a subcommand of this program.
type imitation struct {
	*Program
	dir string
}

// newEmulator returns an emulator that has not been started. The subcommand receives dir followed
// by args.
func imitate(dir, address, verb string, args ...string) (imitation, error) {
	self, err := os.Executable()
	return imitation{command(dir, address, self, append([]string{verb, dir}, args...)...), dir}, err
}

// ackFile is the file to which an emulator writes the name of the last signal after switching
// modes.
const toldFile = "told"

// SetMode applies the mode to the process, signals the emulator to switch to it, and waits for the
// acknowledgment.
func (i *imitation) Become(ctx context.Context, w Way) error {
	if err := i.Program.Become(ctx, w); err != nil || w.Silent() {
		return err
	}
	how := syscall.SIGHUP
	switch w {
	case Full:
		how = syscall.SIGUSR1
	case Refuses:
		how = syscall.SIGUSR2
	}
	file := filepath.Join(i.dir, toldFile)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return err
	}
	if err := i.process.Signal(how); err != nil {
		return err
	}
	return await(ctx, func() bool {
		text, err := os.ReadFile(file)
		return err == nil && string(text) == how.String()
	})
}

// runEmulator starts an emulator's server and then switches it between the healthy, full and
// rejecting modes in response to signals.
func obey(dir string, start func() (behave func(Way), err error)) error {
	told := make(chan os.Signal, 1)
	// register before the server becomes reachable
	signal.Notify(told, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	behave, err := start()
	if err != nil {
		return err
	}
	for s := range told {
		behave(map[os.Signal]Way{syscall.SIGUSR1: Full, syscall.SIGUSR2: Refuses}[s])
		if err := os.WriteFile(filepath.Join(dir, toldFile), []byte(s.String()), 0o600); err != nil {
			return err
		}
	}
	return nil
}
