package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/object"
)

// errUnreadable is returned after unreadable versions have been listed, so that the command exits
// with a non-zero status.
var errUnreadable = errors.New("some object versions cannot be read")

func newLostCmd(cli *session.CLI) *cobra.Command {
	var bucket, cluster string
	cmd := &cobra.Command{
		Use:   "lost",
		Short: "List objects that are unreadable because too many shards are missing or corrupt",
		Long: `Scans all object versions and lists those with too few shards on reachable drives. The state "away"
means that the required shards are on drives that may come back online. The state "lost" means that
they were on drives that have been removed. The state "corrupt" means that a scrub or a repair has
found too few intact shards on reachable drives. The command reads no shards itself, so run a scrub
first to find all such versions. This requires release 0.5.0 on all nodes.

The metadata of lost objects still references the removed drives. As a result, those drives never
become "retired", and they count as missing when you remove other drives. To drop the references,
pass the cluster ID to --mark-lost. The objects remain in listings and keep their locks, but their
data cannot be recovered even if the drives come back.

Exit status: 0 if all versions are readable; 1 otherwise, or if a live node did not respond. With
--mark-lost: 0 if all unreadable versions were marked as lost; 1 if some are "away" or "corrupt".`,
		Example: `  holdfast admin lost
  holdfast admin lost --bucket photos --json | jq -r '.versions[].key'`,
	}
	cmd.Flags().StringVar(&bucket, "bucket", "", "only scan this `bucket`")
	cmd.Flags().StringVar(&cluster, "mark-lost", "", "permanently abandon the data of lost objects; pass the cluster `ID` to confirm")
	cmd.Flags().StringVar(&cluster, "give-up", "", "alias for --mark-lost, for compatibility with release 0.3.0 and earlier")
	_ = cmd.Flags().MarkHidden("give-up")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		all, err := fetchLostVersions(ctx, s, bucket, cluster)
		if err != nil {
			return err
		}
		if err := s.Print(all, func() { printLostVersions(s, all) }); err != nil {
			return err
		}
		err = summarizeLostVersions(s, all.Versions, cluster != "")
		if all.Incomplete && cluster == "" {
			err = errors.Join(err, errors.New("a node did not respond, so versions with corrupt shards may be missing; run the command again"))
		}
		return err
	})
}

// summarizeLostVersions prints the number of versions that were marked as permanently lost by
// --mark-lost. It returns errUnreadable if any unreadable version was not marked.
func summarizeLostVersions(s *session.Session, versions []object.LostVersion, markLost bool) error {
	marked := 0
	for _, v := range versions {
		if markLost && !v.Away && !v.Corrupt {
			marked++
		}
	}
	if marked > 0 && !s.JSON {
		fmt.Fprintf(s.Out, "\nMarked %s as permanently lost. The cluster status reports lost objects until you delete or overwrite them.\n", display.Plural(marked, "version"))
	}
	if marked < len(versions) {
		return errUnreadable
	}
	return nil
}

// fetchLostVersions scans for unreadable versions and returns the results of all pages. If
// clusterID is not empty, it also marks unreadable versions on removed drives as permanently lost.
func fetchLostVersions(ctx context.Context, s *session.Session, bucket, clusterID string) (*admin.LostPage, error) {
	all := &admin.LostPage{Versions: []object.LostVersion{}}
	line := s.NewProgressLine()
	defer line.Finish()
	for {
		next := admin.LostScan{Bucket: bucket, After: all.After}
		var page *admin.LostPage
		var err error
		if clusterID == "" {
			page, err = admin.ListLost.Call(ctx, s.Client, next)
		} else {
			page, err = admin.MarkLost.Call(ctx, s.Client, admin.LostMarking{LostScan: next, Cluster: clusterID})
		}
		if err != nil {
			return nil, err
		}
		all.Versions, all.Scanned, all.After = append(all.Versions, page.Versions...), all.Scanned+page.Scanned, page.After
		if all.Incomplete = all.Incomplete || page.Incomplete; all.After == "" {
			return all, nil
		}
		line.Show(fmt.Sprintf("%s scanned, %d unreadable", display.Plural(int64(all.Scanned), "version"), len(all.Versions)))
	}
}

func printLostVersions(s *session.Session, page *admin.LostPage) {
	if len(page.Versions) == 0 {
		fmt.Fprintf(s.Out, "Scanned %s. All have enough shards on reachable drives, and none is known to be corrupt.\n", display.Plural(int64(page.Scanned), "version"))
		return
	}
	modified := "MODIFIED"
	if s.Out.Terminal { // "bucket restore" reads a time without a zone as local time
		modified += " (UTC)"
	}
	t := display.NewTable("BUCKET", "KEY", "VERSION", ">SIZE", modified, ">SHARDS", "STATE")
	for _, v := range page.Versions {
		state := "lost"
		if v.Away {
			state = "away"
		} else if v.Corrupt {
			state = "corrupt"
		}
		t.AddRow(v.Bucket, strconv.Quote(v.Key), v.VersionID, display.Bytes(v.Size),
			v.Modified.UTC().Format(time.DateTime), fmt.Sprintf("%d of %d", v.Shards, v.Needed), state)
	}
	t.Print(s.Out)
}
