package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/jobs"
	"holdfast/cluster/operations"
)

func newJobsCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use:   "jobs",
		Short: "Show the state of the background jobs",
		Long: `Shows the state, the progress and the last error of each background job, combined over all nodes that
respond. "holdfast admin status" lists a job that is failing or stalled as a problem.`,
		Example: "  holdfast admin jobs\n  holdfast admin jobs --json | jq '.[] | select(.state == \"failing\")'",
	}, func(ctx context.Context, s *session.Session, _ []string) error {
		st, err := admin.GetStatus.Call(ctx, s.Client, admin.None{})
		switch {
		case err != nil:
			return err
		case st.Jobs == nil:
			return errors.New("the node runs a release before 0.5.0, which does not report its jobs; set --endpoint to an upgraded node")
		}
		return s.Print(st.Jobs, func() {
			printJobs(s.Out, st.Jobs)
			if len(unresponsiveNodes(&st)) > 0 || slices.ContainsFunc(st.Groups, func(g operations.GroupStatus) bool { return g.Leader == "" }) {
				fmt.Fprintln(s.Out, "\nSome nodes or metadata groups do not respond, so their jobs are missing here and may not be running. See \"holdfast admin status\".")
			}
		})
	})
}

func printJobs(w *display.Screen, all []jobs.Status) {
	t := display.NewTable("JOB", "STATE", "PROGRESS", "LEFT", "LAST SUCCESS", "LAST ERROR")
	for _, j := range all {
		progress, left := "-", "-"
		if j.Total > 0 {
			progress = display.Count(j.Done) + " of " + display.Plural(j.Total, j.Unit)
		} else if j.Done > 0 {
			progress = display.Plural(j.Done, j.Unit)
		}
		if j.SecondsLeft > 0 {
			left = display.Duration(time.Duration(j.SecondsLeft) * time.Second)
		}
		t.AddRow(j.Name, string(j.State), progress, left, display.OptionalTimestamp(j.LastSuccess), display.OrDash(j.LastError))
	}
	t.Print(w)
}
