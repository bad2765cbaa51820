package receivers

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

// An emulator is a fake server that runs as a subcommand of this program.
type emulator struct {
	*Program
	dir string
}

// newEmulator returns an emulator that has not been started. The subcommand receives dir followed
// by args.
func newEmulator(dir, address, subcommand string, args ...string) (emulator, error) {
	self, err := os.Executable()
	return emulator{newProgram(dir, address, self, append([]string{subcommand, dir}, args...)...), dir}, err
}

// ackFile is the file that an emulator writes to acknowledge a change of mode. It contains the name
// of the signal that requested the change.
const ackFile = "told"

// SetMode calls Program.SetMode. If the emulator is reachable in the new mode, SetMode also sends
// it a signal to switch modes and waits for the acknowledgment.
func (e *emulator) SetMode(ctx context.Context, mode Mode) error {
	if err := e.Program.SetMode(ctx, mode); err != nil || mode.IsUnreachable() {
		return err
	}
	sig := syscall.SIGHUP
	switch mode {
	case Full:
		sig = syscall.SIGUSR1
	case Rejecting:
		sig = syscall.SIGUSR2
	}
	file := filepath.Join(e.dir, ackFile)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return err
	}
	if err := e.process.Signal(sig); err != nil {
		return err
	}
	return pollUntil(ctx, func() bool {
		text, err := os.ReadFile(file)
		return err == nil && string(text) == sig.String()
	})
}

// runEmulator starts an emulator's server and then handles signals. Each signal switches the server
// to Healthy, Full or Rejecting mode.
func runEmulator(dir string, start func() (setMode func(Mode), err error)) error {
	signals := make(chan os.Signal, 1)
	// Start listening for signals before the server becomes reachable.
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	setMode, err := start()
	if err != nil {
		return err
	}
	for s := range signals {
		setMode(map[os.Signal]Mode{syscall.SIGUSR1: Full, syscall.SIGUSR2: Rejecting}[s])
		if err := os.WriteFile(filepath.Join(dir, ackFile), []byte(s.String()), 0o600); err != nil {
			return err
		}
	}
	return nil
}
