// Command holdfast is the whole of Holdfast in one binary: the server, a server with everything
// made for you (dev), and the tools that make keys and secrets.
//
// One file holds one command. The server itself is package server, whose Config the flags fill.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

func main() {
	spareClock()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// After the first signal the default comes back: a second one ends the process at once.
	context.AfterFunc(ctx, stop)
	var errs io.Writer = os.Stderr
	if inJournal(os.Stderr, os.Getenv(envJournal)) {
		errs = prefixed{os.Stderr, journalError}
	}
	os.Exit(run(ctx, os.Args[1:], os.Stdout, errs))
}

// run is main without the process: it returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := newRoot()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := unknownCommand(root, args)
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	if err != nil {
		var status exitStatus
		if errors.As(err, &status) {
			return int(status)
		}
		printError(stderr, err)
		return 1
	}
	return 0
}

// unknownCommand refuses what cobra answers with the help of a group of commands, and success: a script would go on.
func unknownCommand(root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	if err != nil || cmd.Runnable() || !cmd.HasSubCommands() || cmd.ParseFlags(rest) != nil || cmd.Flags().NArg() == 0 {
		return nil // cobra has its say
	}
	return fmt.Errorf("unknown command %q; see %q", cmd.CommandPath()+" "+cmd.Flags().Arg(0), cmd.CommandPath()+" --help")
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "holdfast",
		Short: "Run and administer an S3-compatible object store",
		Long: `Holdfast stores objects on several drives, with erasure coding, and serves them over the S3 API.
Clients can send their own encryption key with each request (SSE-C). Holdfast never stores it.`,
		Example: `  holdfast dev                        # start a test server; it needs no setup
  holdfast key new                    # create an SSE-C key
  holdfast secret new > cluster.secret
  holdfast server --data /mnt/a --data /mnt/b --data /mnt/c --cluster-secret-file cluster.secret`,
		SilenceUsage:      true, // an error says what was wrong; the whole usage would bury it
		SilenceErrors:     true,
		DisableAutoGenTag: true,
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.AddCommand(newDev(), newServer(), newAdmin(), newKey(), newSecret(), newRescue(), newAudit(), newDurability(), newHealth(), newManual(), newVersion())
	return root
}
