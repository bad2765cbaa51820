package exchangecmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/internal/plaintext"
	"holdfast/internal/release"
)

func newReplicationSourceCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("source", "Manage the clusters that can replicate to this cluster", `Registers the clusters that can replicate to buckets in this cluster, and generates their
credentials. Ordinary users cannot write replicas, regardless of their policies.`,
		`  holdfast admin replication source add home --buckets photos > home.env
  holdfast admin replication source list`,
		newReplicationSourceAddCmd(cli), newReplicationSourceListCmd(cli), newReplicationSourceRemoveCmd(cli))
}

func newReplicationSourceAddCmd(cli *session.CLI) *cobra.Command {
	var buckets []string
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Allow another cluster to replicate to buckets in this cluster",
		Long: `Creates credentials that allow another cluster to write replicas to the specified buckets, and
nothing else. The credentials are printed only once, in the file format that
"holdfast admin replication target add --target-credentials" reads on the other cluster.

If the source already exists, the buckets are added to it and its credentials are unchanged. To
replace the credentials, remove the source and add it again.

By default, replication never weakens an object lock. If two clusters replicate to each other, use
--lift-locks on both to keep their locks in sync. The removal of a legal hold or of governance
retention is then replicated too. Compliance retention is never shortened. The flag also lets the
source rotate the SSE-C keys of versions that were written in this cluster.`,
		Example: `  (umask 077; holdfast admin replication source add home --buckets photos,videos > home.env)
  holdfast admin replication source add home --buckets music`,
	}
	cmd.Flags().StringSliceVar(&buckets, "buckets", nil, "comma-separated bucket `names`")
	lift := cmdline.Bool(cmd, "lift-locks", "allow the source to remove legal holds and governance retention")
	cmdline.RequireFlags(cmd, "buckets")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		added, err := admin.AddSource.Call(ctx, s.Client, admin.SourceGrant{Source: args[0], Buckets: buckets, LiftLocks: *lift})
		if err != nil {
			return err
		}
		if added.SecretKey == "" {
			return s.PrintResult(&added, "Source %s can replicate to %s. Its credentials are unchanged.", added.Name, strings.Join(added.Buckets, ", "))
		}
		if text := pendingUpgradeWarning(ctx, s); text != "" && !s.JSON {
			fmt.Fprintf(s.Out, "# Note: %s.\n", display.Printable(text))
		}
		return s.PrintResult(&added, "# Credentials for replication source %s. On that cluster, run: holdfast admin replication target add NAME --url URL --target-credentials FILE\nAWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s",
			added.Name, added.AccessKey, added.SecretKey)
	})
}

func newReplicationSourceListCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "list", Short: "List the clusters that can replicate to this cluster",
		Long:    "Lists the sources and their buckets, and any clusters that were rejected in the last hour.",
		Example: "  holdfast admin replication source list",
	}, func(ctx context.Context, s *session.Session, _ []string) error {
		return session.Show(ctx, s, admin.ListSources, admin.None{}, func(w *display.Screen, all admin.SourceList) {
			t := display.NewTable("NAME", "ACCESS KEY", "BUCKETS", "LIFTS LOCKS")
			for _, one := range all.Sources {
				t.AddRow(one.Name, one.AccessKey, strings.Join(one.Buckets, ","), map[bool]string{true: "yes", false: "no"}[one.LiftLocks])
			}
			t.Print(w)
			display.PrintList(w, "Refused", rejectedSourceWarnings(&all))
		})
	})
}

func newReplicationSourceRemoveCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "remove NAME", Short: "Stop accepting replicas from a cluster",
		Long:    "Deletes a source and its credentials. Objects that it has already replicated are kept.",
		Example: "  holdfast admin replication source remove home",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.RemoveSource, admin.SourceRef{Source: args[0]}, func(map[string]string) string {
			return "Removed source " + args[0] + "."
		})
	})
}

// rejectedSourceWarnings returns a warning for each source cluster whose replication requests were
// rejected because they used an ordinary user's access key.
func rejectedSourceWarnings(sources *admin.SourceList) (warnings []string) {
	for _, one := range sources.Refused {
		warnings = append(warnings, fmt.Sprintf("another cluster tried to replicate to bucket %s with user access key %s: run \"holdfast admin replication source add NAME --buckets %s\" and configure that cluster with the new credentials",
			one.Bucket, display.Printable(one.AccessKey), plaintext.ShellWord(one.Bucket, "BUCKET")))
	}
	return warnings
}

// pendingUpgradeWarning returns a warning if an unfinished upgrade prevents the cluster from
// accepting replicated objects. Otherwise it returns "".
func pendingUpgradeWarning(ctx context.Context, s *session.Session) string {
	if u, err := admin.GetUpgrade.Call(ctx, s.Client, admin.None{}); err != nil || u.Level >= uint32(release.Replication) {
		return ""
	}
	return `replicas from other clusters are not accepted until the upgrade is finished: run "holdfast admin upgrade finish"`
}
