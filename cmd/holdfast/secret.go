package main

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"holdfast/internal/keyfile"
	"holdfast/internal/secret"
	"holdfast/rescue"
)

func newSecret() *cobra.Command {
	root := &cobra.Command{
		Use:     "secret",
		Short:   "Create the cluster secret",
		Example: "  holdfast secret new > cluster.secret",
		Args:    cobra.NoArgs,
	}
	var file string
	create := &cobra.Command{
		Use:   "new",
		Short: "Create a cluster secret, and print it or write it to a file",
		Long: `Creates the secret that all nodes of a cluster share: 32 random bytes in base64. It protects the
traffic between nodes and the keys on their drives. Anyone who has it can join the cluster. Keep a
copy in a safe place: without it, the data is lost.

If the output goes to a file, the file gets mode 0600. The server requires that mode.`,
		Example: `  holdfast secret new > cluster.secret
  holdfast secret new --file cluster.secret      # never overwrites a file
  export HOLDFAST_CLUSTER_SECRET="$(holdfast secret new)"`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return makeSecret(cmd.OutOrStdout(), file) },
	}
	pathVar(create.Flags(), &file, "file", "", "new `file` for the secret, created with mode 0600 (default: print it)")
	root.AddCommand(create, newRootKey())
	return root
}

func newRootKey() *cobra.Command {
	var file, secretFile string
	cmd := &cobra.Command{
		Use:   "root-key DRIVE-DIR...",
		Short: "Print the root key of a cluster, or write it to a file",
		Long: `Opens the root key that is stored encrypted in each data directory. "holdfast rescue" can use it instead of the cluster secret. It
stays the same when the secret is changed, so one copy in a safe place is enough for good. Anyone who has it and the drives can
read what the cluster's own keys encrypted. The servers can run meanwhile.`,
		Example: "  holdfast secret root-key /mnt/a --cluster-secret-file cluster.secret --file root.key",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := clusterSecret(secretFile)
			if err != nil {
				return err
			}
			key, err := rescue.RootKey(s, args)
			if err != nil {
				return err
			}
			return giveSecret(cmd.OutOrStdout(), key.Reveal()+"\n", file)
		},
	}
	pathVar(cmd.Flags(), &secretFile, "cluster-secret-file", "", "`file` with the cluster secret, mode 0600")
	pathVar(cmd.Flags(), &file, "file", "", "new `file` for the key, created with mode 0600 (default: print it)")
	return cmd
}

func makeSecret(stdout io.Writer, file string) error {
	var raw [secret.Size]byte
	rand.Read(raw[:]) //nolint:errcheck // it cannot fail: crypto/rand ends the process instead
	return giveSecret(stdout, base64.StdEncoding.EncodeToString(raw[:])+"\n", file)
}

// writeSecret writes text to a new file with mode 0600, or to stdout if file is empty.
func giveSecret(stdout io.Writer, text, file string) error {
	if file != "" {
		err := keyfile.Create(file, []byte(text), keyfile.Private)
		if errors.Is(err, os.ErrExist) {
			return fmt.Errorf("%s already exists and was not changed, because a cluster may need it; choose another name", file)
		}
		return err
	}
	// If stdout is redirected to a file, the shell created it according to the umask, and other
	// users may be able to read it.
	if f, ok := stdout.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			if err := f.Chmod(keyfile.Private); err != nil {
				return err
			}
		}
	}
	_, err := io.WriteString(stdout, text)
	return err
}
