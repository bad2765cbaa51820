package session

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
)

// NewCACmd returns the command that prints the CA certificates for clients to trust. The command is
// needed because the container image has no shell for printing the certificate file.
func (cli *CLI) NewCACmd() *cobra.Command {
	return &cobra.Command{
		Use:   "ca",
		Short: "Print the CA certificates that clients need",
		Long: `Prints the CA certificates from the file specified by --ca or HOLDFAST_CA, or from the locally
installed server. Clients need them if the server issues its own certificate.

In pods deployed by the Helm chart, HOLDFAST_CA points to the cluster's CA.`,
		Example: `  sudo holdfast admin ca > ca.pem
  kubectl exec holdfast-0 -- /holdfast admin ca > ca.pem`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmdline.ApplyEnv(cmd.InheritedFlags()); err != nil {
				return err
			}
			file := cli.ca
			// Do not fall back to ./ca.pem, because the output of this command is usually
			// redirected to that file.
			if file == "" && cmdline.FileExists(cli.Installed.credentials) {
				file = cli.Installed.CA
			}
			if file == "" {
				return errors.New("no CA file is configured; set --ca or HOLDFAST_CA to the path of ca.pem in the server's --certs-dir directory")
			}
			text, err := os.ReadFile(file)
			if errors.Is(err, fs.ErrPermission) {
				err = fmt.Errorf("%w; run the command with sudo", err)
			}
			if err != nil {
				return fmt.Errorf("--ca: %w", err)
			}
			found := false
			for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
				if block.Type != "CERTIFICATE" { // never print a private key
					continue
				}
				found = true
				if err := pem.Encode(cmd.OutOrStdout(), &pem.Block{Type: block.Type, Bytes: block.Bytes}); err != nil {
					return err
				}
			}
			if !found {
				return fmt.Errorf("--ca %s: the file has no PEM certificate", file)
			}
			return nil
		},
	}
}
