package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
)

// adminCLI builds the "holdfast admin" commands and holds the flags that they share.
type adminCLI struct {
	endpoints              []string
	ca                     string
	accessKey              string
	secretKeyFile          string
	credentialsFile        string
	region                 string
	json                   bool
	interval               time.Duration
	installed              installedPaths
	usesPackageCredentials bool // the credentials were read from the installed package
}

// minInterval is the shortest allowed --interval. Faster polling could overload the cluster.
const minInterval = 200 * time.Millisecond

func newAdminCmd() *cobra.Command {
	f := &adminCLI{installed: packagePaths()}
	cmd := &cobra.Command{
		Use:   "admin",
		Short: "Administer a cluster: status, nodes, drives, users and settings",
		Long: `Inspects and manages a running cluster. You can connect to any node; the output covers the whole
cluster.

Connection settings:
  node         --endpoint or HOLDFAST_ENDPOINT. With several endpoints, the first one that
               responds is used.
  CA           --ca, unless the nodes' certificates are signed by a public CA
  credentials  HOLDFAST_ROOT_USER and HOLDFAST_ROOT_PASSWORD, or --credentials-file, or
               --access-key with --secret-key-file. If no root credentials are found:
               AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN

Without these settings, the command looks for a "holdfast dev" server that you started in the
current directory, on any port, or uses the ca.pem and .env files next to docker-compose.yml. If
Holdfast is installed as a package, run the command with sudo to use the server's own files.

Long-running operations run in the cluster. You can interrupt a command and run it again to follow
its progress.

Specify a drive by its ID, a prefix of its ID, or NODE:PATH. Specify a node by its name or ID.`,
		Example: `  holdfast admin status
  sudo holdfast admin status          # with an installed package
  holdfast admin status --endpoint https://node2:9000 --ca ca.pem --credentials-file root.env
  holdfast admin drive drain node1:/mnt/a --wait
  holdfast admin rebalance status --watch
  holdfast admin status --json | jq .redundancy`,
		Args: cobra.NoArgs,
	}
	p := cmd.PersistentFlags()
	p.StringArrayVar(&f.endpoints, "endpoint", []string{defaultEndpoint}, "S3 `URL` of a node; repeatable or comma-separated")
	pathVar(p, &f.ca, "ca", "", "PEM `file` with CA certificates (default: the system CAs and a local server's CA; see \"holdfast admin --help\")")
	p.StringVar(&f.accessKey, "access-key", "", "access key; requires --secret-key-file")
	pathVar(p, &f.secretKeyFile, "secret-key-file", "", "`file` containing only the secret key, mode 0600")
	pathVar(p, &f.credentialsFile, "credentials-file", "", "`file` with the lines HOLDFAST_ROOT_USER=… and HOLDFAST_ROOT_PASSWORD=…, mode 0600")
	p.StringVar(&f.region, "region", "us-east-1", "region of the server, used to sign requests")
	boolVar(p, &f.json, "json", false, "print JSON; with --watch or --wait, one object per line")
	durationVar(p, &f.interval, "interval", 2*time.Second, "refresh interval for --watch and --wait")
	cmd.AddCommand(f.newStatusCmd(), f.newDriveCmd(), f.newNodeCmd(), f.newSchemeCmd(), f.newRebalanceCmd(), f.newRepairCmd(), f.newScrubCmd(), f.newTraceCmd(), f.newSpeedtestCmd(), f.newBundleCmd(), f.newAccountCmd(), f.newAuditCmd(), f.newUserCmd(), f.newGroupCmd(), f.newRoleCmd(), f.newPolicyCmd(), f.newAccessKeyCmd(), f.newOIDCCmd(), f.newBucketCmd(), f.newUsageCmd(), f.newImportCmd(), f.newTargetCmd(), f.newReplicationCmd(), f.newMasterKeyCmd(), f.newUpgradeCmd(), f.newMetadataCmd(), f.newReviveCmd(), f.newLostCmd(), f.newSecretCmd(), f.newCACmd())
	return cmd
}

// session holds the state of a single admin command invocation.
type session struct {
	*adminCLI
	client *adminClient
	out    *screen
	prompt prompter
}

// withSession returns a cobra RunE function that sets up a session and calls fn with it.
func (cli *adminCLI) withSession(fn func(ctx context.Context, s *session, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		// Read only the shared flags from the environment. Flags such as --force must be given on
		// the command line.
		connection := cmd.InheritedFlags()
		if err := applyEnv(connection); err != nil {
			return err
		}
		// Warn about unknown variables, because a misspelled endpoint variable could send the
		// command to the wrong cluster.
		for _, text := range envWarnings(os.Environ(), true) {
			fmt.Fprintln(cmd.ErrOrStderr(), "holdfast: warning:", text)
		}
		if cli.interval < minInterval {
			return fmt.Errorf("--interval %s is too short: use at least %s", cli.interval, minInterval)
		}
		if !connection.Changed("endpoint") {
			cli.endpoints = []string{cmp.Or(findDevEndpoint(devDir), defaultEndpoint)}
		}
		client, err := cli.connect()
		if err != nil {
			return err
		}
		defer client.close()
		s := &session{adminCLI: cli, client: client, out: newScreen(cmd.OutOrStdout()), prompt: prompter{cmd.InOrStdin(), cmd.ErrOrStderr()}}
		err = fn(cmd.Context(), s, args)
		var apiErr *apiError
		if cli.json && errors.As(err, &apiErr) { // Scripts read the error code from stdout.
			if printErr := s.printJSON(apiErr); printErr != nil {
				return printErr
			}
		}
		return err
	}
}

func (s *session) printJSON(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(s.out, "%s\n", text)
	return err
}
