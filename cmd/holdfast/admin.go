package main

import (
	"slices"

	"github.com/spf13/cobra"

	"holdfast/cli/bucketcmd"
	"holdfast/cli/clustercmd"
	"holdfast/cli/diagnosticcmd"
	"holdfast/cli/exchangecmd"
	"holdfast/cli/identitycmd"
	"holdfast/cli/session"
)

func newAdminCmd() *cobra.Command {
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
	}
	cli := session.NewCLI(cmd.PersistentFlags())
	cmd.AddCommand(cli.NewCACmd())
	cmd.AddCommand(slices.Concat(clustercmd.Commands(cli), diagnosticcmd.Commands(cli),
		identitycmd.Commands(cli), bucketcmd.Commands(cli), exchangecmd.Commands(cli))...)
	return cmd
}
