package kubecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/internal/plaintext"
)

func newCheckScaleCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check-scale STATEFULSET --replicas N",
		Short: "Fail if a lower number of replicas would stop a pod that holds data",
		Long: `Fails if scaling the StatefulSet to N replicas would stop a pod that has not been drained, and prints
the commands that drain it. If no pod would stop, the command does not connect to Holdfast.`,
		Example: "  holdfast kubernetes check-scale holdfast --replicas 4",
	}
	replicas := cmd.Flags().Uint16("replicas", 0, "new `number` of pods")
	cmdline.RequireFlags(cmd, "replicas")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		api, err := newAPIServer(serviceAccountDir)
		if err != nil {
			return err
		}
		return checkScale(cmd.Context(), api, args[0], int(*replicas), func() (st operations.Status, err error) {
			err = cli.WithSession(func(ctx context.Context, s *session.Session, _ []string) (err error) {
				st, err = admin.GetStatus.Call(ctx, s.Client, admin.None{})
				return err
			})(cmd, nil)
			return st, err
		})
	}
	return cmd
}

// checkScale returns an error unless all pods that the new number of replicas removes are drained. It
// calls status only if there are such pods, so that an unavailable cluster blocks no other change.
func checkScale(ctx context.Context, api *apiServer, name string, replicas int, status func() (operations.Status, error)) error {
	set, err := api.getStatefulSet(ctx, name)
	switch {
	case errors.Is(err, errNotFound): // Argo CD also runs upgrade hooks before the first installation
		return nil
	case err != nil:
		return err
	case replicas >= set.Spec.Replicas:
		return nil
	}
	change := fmt.Sprintf("cannot lower replicas from %d to %d", set.Spec.Replicas, replicas)
	st, err := status()
	if err != nil {
		return fmt.Errorf("%s, because the cluster's status is unavailable: %w\nIf the pods hold no data, run Helm with --no-hooks", change, err)
	}
	var commands []string
	for ordinal := set.Spec.Replicas - 1; ordinal >= replicas; ordinal-- {
		if node := podName(name, ordinal); holdsData(&st, node) {
			commands = append(commands, fmt.Sprintf("kubectl -n %s exec %s -- /holdfast admin node drain %s --wait",
				plaintext.ShellWord(api.namespace, "NAMESPACE"), plaintext.ShellWord(podName(name, 0), "POD"), plaintext.ShellWord(node, "NODE")))
		}
	}
	if len(commands) > 0 {
		return fmt.Errorf("%s, because the pods to remove still hold data. Drain them first:\n%s", change, strings.Join(commands, "\n"))
	}
	return nil
}

// holdsData reports whether the cluster may still need a drive of the named node. A lost drive is
// needed only if it is reachable, as a source for the rebuild.
func holdsData(st *operations.Status, node string) bool {
	return slices.ContainsFunc(st.Drives, func(d operations.DriveStatus) bool {
		return d.NodeName == node && d.State != operations.StateRetired && (d.State != operations.StateGone || d.Alive)
	})
}
