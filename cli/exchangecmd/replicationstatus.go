package exchangecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/exchange/replicator"
	"holdfast/exchange/targets"
)

// replicationStatus is the output of "replication status --json".
type replicationStatus struct {
	Targets  []targets.Status    `json:"targets"`
	Existing []replicator.Scan   `json:"existing"`
	Versions []*replicator.Tally `json:"versions,omitempty"` // set only with --count
}

func newReplicationStatusCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "Show the replication lag of each target",
		Long: `Shows the replication lag, the number of pending versions and the last error for each target. Also
shows the buckets whose existing objects are being replicated, either because their rules are new or
because versions were dropped from a full backlog.

With --count, the command also scans the metadata of every version in buckets with replication
rules. It counts the versions that have been replicated and those that will not be: failed versions
(with the reason) and versions that match no rule. SSE-C is the number of versions with a
customer-provided key, whatever their status. They fail unless the target has --replicate-sse-c.`,
		Example: "  holdfast admin replication status\n  holdfast admin replication status --count",
	}
	count := cmdline.Bool(cmd, "count", "count the versions that have been replicated and those that will not be")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		out := replicationStatus{Targets: []targets.Status{}}
		all, err := fetchTargets(ctx, s, "")
		if err != nil {
			return err
		}
		for i := range all {
			if all[i].Kind == targets.S3 {
				out.Targets = append(out.Targets, all[i])
			}
		}
		if out.Existing, err = admin.ListReplicationScans.Call(ctx, s.Client, admin.None{}); err != nil {
			return err
		}
		for _, b := range out.Existing {
			if !*count || b.Idle {
				continue
			}
			t, err := countReplicatedVersions(ctx, s, b.Bucket)
			if err != nil {
				return err
			}
			out.Versions = append(out.Versions, t)
		}
		return s.Print(out, func() { out.print(s) })
	})
}

// countReplicatedVersions counts the versions in a bucket by replication state, printing progress
// as it goes.
func countReplicatedVersions(ctx context.Context, s *session.Session, bucket string) (*replicator.Tally, error) {
	sum, p := &replicator.Tally{Bucket: bucket}, &display.RateEstimator{}
	p.Observe(time.Now(), 0)
	for after := ""; ; {
		t, err := admin.CountReplicatedVersions.Call(ctx, s.Client, admin.VersionScan{Bucket: bucket, After: after})
		if err != nil {
			return nil, err
		}
		sum.Total, sum.Versions, sum.Arrived, sum.Waiting = t.Total, sum.Versions+t.Versions, sum.Arrived+t.Arrived, sum.Waiting+t.Waiting
		sum.Failed, sum.SSEC, sum.Uncovered = sum.Failed+t.Failed, sum.SSEC+t.SSEC, sum.Uncovered+t.Uncovered
		if sum.Examples = append(sum.Examples, t.Examples...); len(sum.Examples) > maxShownFailures {
			sum.Examples = sum.Examples[:maxShownFailures]
		}
		if after = t.After; after == "" {
			return sum, nil
		}
		if rate, ok := p.Observe(time.Now(), -sum.Versions); ok && !s.JSON {
			fmt.Fprintf(s.Out, "%s: %s of %s versions counted, %s left\n", bucket, display.Count(sum.Versions),
				display.Count(sum.Total), display.Duration(display.EstimateTimeLeft(max(0, sum.Total-sum.Versions), rate)))
		}
	}
}

// maxShownFailures is the maximum number of failed versions listed per bucket.
const maxShownFailures = 20

// printVersionCounts prints the version counts of each bucket, followed by examples of failed
// versions.
func printVersionCounts(s *session.Session, tallies []*replicator.Tally) {
	t := display.NewTable("BUCKET", ">VERSIONS", ">REPLICATED", ">WAITING", ">FAILED", ">SSE-C", ">NO RULE")
	for _, b := range tallies {
		t.AddRow(b.Bucket, display.Count(b.Versions), display.Count(b.Arrived), display.Count(b.Waiting),
			display.Count(b.Failed), display.Count(b.SSEC), display.Count(b.Uncovered))
	}
	fmt.Fprintln(s.Out)
	t.Print(s.Out)
	for _, b := range tallies {
		for _, x := range b.Examples {
			fmt.Fprintf(s.Out, "\n%s/%s, version %s: %s\n", b.Bucket, display.Printable(x.Key), x.VersionID, display.Printable(x.Reason))
		}
	}
}

func (r *replicationStatus) print(s *session.Session) {
	for _, b := range r.Existing {
		if b.Idle {
			fmt.Fprintf(s.Out, "The replication rules of bucket %s have no effect because they do not refer to a target. Add the target and apply the rules again.\n", b.Bucket)
		}
	}
	if len(r.Targets) == 0 {
		fmt.Fprintln(s.Out, "No replication targets. To get started, run: holdfast admin replication --help")
		return
	}
	t := display.NewTable("STORE", "ADDRESS", ">BEHIND", ">WAITING", "LAST SUCCESS", "LAST ERROR")
	for i := range r.Targets {
		one := &r.Targets[i]
		t.AddRow(one.Name, one.URL, display.Duration(time.Duration(one.BacklogSeconds)*time.Second), display.Count(int64(one.Backlog)),
			display.OptionalTimestamp(one.LastSuccess), display.OrDash(one.LastError))
	}
	t.Print(s.Out)
	t = display.NewTable("BUCKET", ">EXISTING VERSIONS", ">QUEUED")
	for _, b := range r.Existing {
		if b.Ended.IsZero() {
			t.AddRow(b.Bucket, display.Count(b.Total), display.Count(b.Enqueued))
		}
	}
	if len(t.Rows) > 0 {
		fmt.Fprintln(s.Out)
		t.Print(s.Out)
	}
	if len(r.Versions) > 0 {
		printVersionCounts(s, r.Versions)
	}
}
