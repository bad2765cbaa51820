package kubecmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/internal/wait"
)

const (
	// checksumAnnotation is the annotation in which the chart stores a checksum of the StatefulSet.
	checksumAnnotation = "checksum/spec"
	// revisionLabel is the label in which Kubernetes stores the revision of a pod's template.
	revisionLabel = "controller-revision-hash"
	// pollInterval is the time between the steps of a rollout.
	pollInterval = 2 * time.Second

	bypassAdvice = "Evictions are blocked until all pods are up to date and ready. If a wait cannot end, delete the outdated pods " +
		"yourself, or set updateStrategy=OnDelete. Both bypass the safety check."
)

func newRestartCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restart STATEFULSET --checksum SUM",
		Short: "Replace outdated pods one at a time, whenever a node can stop safely",
		Long: `Deletes each pod that differs from the StatefulSet's template, so that Kubernetes recreates it.
Before it deletes a running pod, the command waits until all pods are ready and "holdfast admin
upgrade status" succeeds. It prints the reason for each wait, and exits when all pods are up to date
and ready.`,
		Example: "  holdfast kubernetes restart holdfast --checksum 9f86d081",
	}
	checksum := cmd.Flags().String("checksum", "", "wait until the StatefulSet's annotation "+checksumAnnotation+" has this `value`")
	cmdline.RequireFlags(cmd, "checksum")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		api, err := newAPIServer(serviceAccountDir)
		if err != nil {
			return err
		}
		ctx, out := cmd.Context(), cmd.OutOrStdout()
		r := rollout{api: api, name: args[0], checksum: *checksum, status: newQuery(cli, cmd, admin.GetUpgrade)}
		fmt.Fprintln(out, bypassAdvice)
		// There is no time limit, because a repair can take days. Helm has a separate timeout.
		for last := ""; ; {
			message, done, err := r.step(ctx)
			if err != nil {
				message = describeError(err)
			}
			if message != last {
				fmt.Fprintln(out, display.Printable(message))
			}
			if last = message; done {
				return nil
			}
			if wait.Sleep(ctx, pollInterval) != nil {
				return errors.New("interrupted before all pods were up to date and ready; run the command again to continue")
			}
		}
	}
	return cmd
}

// describeError returns the message for a failed step.
func describeError(err error) string {
	if e, ok := errors.AsType[*session.APIError](err); ok && (e.Status == http.StatusForbidden || e.Status == http.StatusBadRequest) {
		return err.Error() + `; will retry. Outdated pods reject a new root password or region. If no pod has been replaced yet, ` +
			`run "holdfast admin upgrade status" in one pod, and delete that pod when the command succeeds`
	}
	return err.Error() + "; will retry"
}

// rollout replaces the outdated pods of a StatefulSet whose update strategy is OnDelete.
type rollout struct {
	api      *apiServer
	name     string
	checksum string // identifies the StatefulSet to wait for, because Helm may update it after this command starts
	status   func() (operations.Upgrade, error)
}

// step deletes at most one pod. It returns a description of its action or of the reason to wait, and
// reports whether the rollout is complete.
func (r *rollout) step(ctx context.Context) (message string, done bool, err error) {
	pods, revision, reason, err := r.listPods(ctx)
	if err != nil || reason != "" {
		return reason, false, err
	}
	var outdated, unready []*pod
	for _, p := range pods {
		if p.Metadata.Labels[revisionLabel] != revision {
			outdated = append(outdated, p)
		}
		if !p.isReady() {
			unready = append(unready, p)
		}
	}
	switch {
	case len(unready) > 0:
		p, err := r.findOfflinePod(unready, revision)
		if err != nil || p == nil {
			return "waiting for " + unready[0].Metadata.Name + " to become ready", false, err
		}
		return "replacing " + p.Metadata.Name + ", which is already offline", false, r.api.deletePod(ctx, p)
	case len(outdated) == 0:
		return "all pods are up to date and ready", true, nil
	}
	u, err := r.status()
	if err != nil {
		return "", false, err
	}
	next := outdated[0]
	if !u.MayStop {
		return "waiting until " + next.Metadata.Name + " can stop safely: " + strings.Join(u.Wait, "; "), false, nil
	}
	message = "replacing " + next.Metadata.Name
	if u.WritesPause {
		message += "; writes fail until it is back, because too few drives remain"
	}
	return message, false, r.api.deletePod(ctx, next)
}

// listPods returns the pods in the order of their replacement, and the revision that they should
// have. While Kubernetes is creating or stopping pods, it returns only a reason to wait.
//
// The lowest ordinal comes first. After drives have been added, the StatefulSet controller fails on
// the first pod that lacks a volume, and may then not recreate pods with higher ordinals.
func (r *rollout) listPods(ctx context.Context) (pods []*pod, revision, reason string, err error) {
	set, err := r.api.getStatefulSet(ctx, r.name)
	switch {
	case err != nil && !errors.Is(err, errNotFound):
		return nil, "", "", err
	case err != nil, set.Metadata.Annotations[checksumAnnotation] != r.checksum, set.Status.ObservedGeneration < set.Metadata.Generation:
		return nil, "", "waiting for the StatefulSet " + r.name + " to be updated; if Kubernetes rejected the update, correct the values or roll back", nil
	case set.Status.Replicas > set.Spec.Replicas:
		return nil, "", "waiting for the removed pods to stop", nil
	}
	for ordinal := range set.Spec.Replicas {
		name := podName(r.name, ordinal)
		p, err := r.api.getPod(ctx, name)
		switch {
		case err != nil && !errors.Is(err, errNotFound):
			return nil, "", "", err
		case err != nil, p.Metadata.DeletionTimestamp != "":
			return nil, "", "waiting for " + name + " to be created", nil
		}
		pods = append(pods, &p)
	}
	return pods, set.Status.UpdateRevision, "", nil
}

// findOfflinePod returns an outdated pod whose deletion takes no node offline, or nil. Replacing such
// a pod without a safety check lets a rollback or a corrected value repair a failed upgrade. It
// returns nil while an up-to-date pod fails to start, because the replacement might fail too.
//
// An unready pod is not necessarily offline: it may still serve shards and vote.
func (r *rollout) findOfflinePod(unready []*pod, revision string) (*pod, error) {
	var running []*pod
	var stopped *pod
	for _, p := range unready {
		switch c := p.server(); {
		case p.Metadata.Labels[revisionLabel] == revision:
			if c.State.Running == nil || c.Restarts > 0 {
				return nil, nil
			}
		case c.State.Running != nil:
			running = append(running, p)
		case stopped == nil:
			stopped = p
		}
	}
	if stopped != nil || len(running) == 0 {
		return stopped, nil
	}
	u, err := r.status()
	if err != nil {
		return nil, err
	}
	for _, p := range running {
		if !slices.ContainsFunc(u.Nodes, func(n operations.ProgramStatus) bool { return n.Name == p.Metadata.Name && n.Alive }) {
			return p, nil
		}
	}
	return nil, nil
}
