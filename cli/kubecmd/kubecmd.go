// Package kubecmd implements the "holdfast kubernetes" commands, which the Helm chart runs in place
// of shell scripts, because the image has no shell. Each command exits when its task is complete,
// and keeps no state, so Kubernetes can interrupt and repeat it at any time.
//
// The commands use only the admin routes of release 0.4.0, because they run before the pods are
// upgraded. A pod and its Holdfast node have the same name.
package kubecmd

import (
	"context"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/session"
)

// NewKubernetesCmd returns the "kubernetes" command group.
func NewKubernetesCmd() *cobra.Command {
	cmd := cmdline.Group("kubernetes", "Support the Helm chart",
		`Runs in the pods of the Helm chart. The connection settings are the same as for "holdfast admin".`,
		"  holdfast kubernetes test")
	cmd.Hidden = true
	cli := session.NewCLI(cmd.PersistentFlags())
	cmd.AddCommand(newRestartCmd(cli), newCheckScaleCmd(cli), newTestCmd(cli))
	return cmd
}

// newQuery returns a function that calls an admin endpoint. Each call reads the credentials again and
// opens a new connection, so that a retry can reach another pod behind the Service.
func newQuery[T any](cli *session.CLI, cmd *cobra.Command, e admin.Endpoint[admin.None, T]) func() (T, error) {
	return func() (response T, err error) {
		err = cli.WithSession(func(ctx context.Context, s *session.Session, _ []string) (err error) {
			response, err = e.Call(ctx, s.Client, admin.None{})
			return err
		})(cmd, nil)
		return response, err
	}
}
