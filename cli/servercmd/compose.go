package servercmd

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/local"
	"holdfast/internal/secret"
)

// composeInstructions is the output of "holdfast compose setup". It omits the password, because
// container logs are often collected.
const composeInstructions = `The cluster is starting at https://127.0.0.1:9000. To connect and list its buckets, run:

  eval "$(docker compose exec -T front /holdfast compose env)"
  docker compose cp front:/data/certs/ca.pem .
  aws s3 ls

The console is at https://127.0.0.1:9000/-/console/. Sign in with $AWS_ACCESS_KEY_ID and
$AWS_SECRET_ACCESS_KEY.
`

// NewComposeCmd returns the commands that docker-compose.yml runs in place of shell scripts,
// because the image has no shell.
func NewComposeCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "compose",
		Short:   "Support the cluster in docker-compose.yml",
		Example: "  holdfast compose env",
		Hidden:  true,
	}
	var dir string
	cmdline.PathVar(cmd.PersistentFlags(), &dir, local.SecretsDirFlag, ".", "`directory` with the files cluster.secret and credentials")
	withDir := func(run func(w io.Writer, dir string) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, _ []string) error {
			if err := cmdline.ApplyEnv(cmd.InheritedFlags()); err != nil {
				return err
			}
			return run(cmd.OutOrStdout(), dir)
		}
	}
	cmd.AddCommand(&cobra.Command{
		Use:     "setup",
		Short:   "Generate the secrets that are neither in the environment nor in --secrets-dir",
		Example: "  holdfast compose setup --secrets-dir /data",
		RunE:    withDir(setUpCompose),
	}, &cobra.Command{
		Use:     "env",
		Short:   "Print the shell variables that connect S3 clients and admin commands",
		Example: `  eval "$(docker compose exec -T front /holdfast compose env)"`,
		RunE:    withDir(printComposeEnv),
	})
	return cmd
}

// setUpCompose generates the missing secrets in dir and prints how to connect. It never replaces a
// file.
func setUpCompose(w io.Writer, dir string) error {
	if !local.HasCredentialsInEnv() {
		if _, _, err := secret.LoadOrCreateRoot(filepath.Join(dir, local.CredentialsFileName), rand.Reader); err != nil {
			return err
		}
	}
	text := composeInstructions
	if os.Getenv(local.EnvSecret) == "" {
		if _, _, err := secret.LoadOrCreate(filepath.Join(dir, local.SecretFileName), rand.Reader); err != nil {
			return err
		}
		text += "\nThe nodes cannot start without the generated cluster secret. To keep a copy, run:\n\n" +
			"  docker compose cp front:/secrets/cluster.secret .\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

// printComposeEnv prints shell commands that export the endpoint and the root credentials.
func printComposeEnv(w io.Writer, dir string) error {
	root, err := local.LoadServerCredentials("", dir, true)
	if err != nil {
		return err
	}
	password := "'" + strings.ReplaceAll(root.Password(), "'", `'\''`) + "'"
	_, err = fmt.Fprintf(w, `export AWS_ACCESS_KEY_ID=%[1]s AWS_SECRET_ACCESS_KEY=%[2]s AWS_DEFAULT_REGION=%[3]s
export AWS_ENDPOINT_URL=%[4]s AWS_CA_BUNDLE="$PWD/%[5]s"
export HOLDFAST_ROOT_USER=%[1]s HOLDFAST_ROOT_PASSWORD=%[2]s
`, root.User, password, local.DefaultRegion, local.DefaultEndpoint, local.ComposeCA)
	return err
}
