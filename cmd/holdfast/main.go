// Command holdfast is the Holdfast server and its command-line tools. It runs a storage node
// (server) or a test server (dev), administers a cluster (admin), and generates keys and secrets.
//
// Each command is defined in its own file. The server is implemented in package server, and this
// package builds its Config from the flags.
package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

func main() {
	disableAVX512()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// Restore the default handler after the first signal, so that a second signal kills the process
	// immediately.
	context.AfterFunc(ctx, stop)
	var errs io.Writer = os.Stderr
	if isJournalStream(os.Stderr, os.Getenv(envJournal)) {
		errs = prefixWriter{os.Stderr, journalError}
	}
	os.Exit(run(ctx, os.Args[1:], os.Stdout, errs))
}

// run executes the command line args and returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	args = trimMinIOCommand(args)
	root := newRootCmd()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := checkSubcommand(root, args)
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

func newRootCmd() *cobra.Command {
	root := &cobra.Command{
		Use:   "holdfast",
		Short: "Run and administer an S3-compatible object store",
		Long: `Holdfast is an S3-compatible object store that protects data with erasure coding across drives.
Clients can supply their own encryption key with each request (SSE-C), which Holdfast never stores.`,
		Example: `  holdfast dev                        # start a test server with no setup
  holdfast key new                    # generate an SSE-C key
  holdfast secret new --file cluster.secret
  holdfast server --data /mnt/a --data /mnt/b --data /mnt/c --cluster-secret-file cluster.secret`,
		SilenceUsage:      true, // the usage text would bury the error message
		SilenceErrors:     true,
		DisableAutoGenTag: true,
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.AddCommand(newDevCmd(), newServerCmd(), newAdminCmd(), newKeyCmd(), newSecretCmd(), newRescueCmd(), newAuditCmd(), newDurabilityCmd(), newHealthCmd(), newManCmd(), newVersionCmd())
	root.AddCommand(newComposeCmd())
	root.Version = versionLine()
	root.SetVersionTemplate("{{.Version}}\n")
	improveArgumentErrors(root)
	return root
}
