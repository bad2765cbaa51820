package bucketcmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/internal/quantity"
)

func newBucketCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("bucket", "List buckets, show their size, set quotas and restore objects",
		`Lists the buckets of all accounts, shows a bucket's size, sets its quota, and restores its objects
to an earlier point in time. For all other bucket settings, use the S3 API.`,
		`  holdfast admin bucket list
  holdfast admin bucket usage photos
  holdfast admin bucket quota photos 500GiB
  holdfast admin bucket restore photos --to yesterday --dry-run`,
		newBucketListCmd(cli), newBucketUsageCmd(cli), newBucketQuotaCmd(cli), newBucketRestoreCmd(cli))
}

func newBucketListCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Short: "List the buckets of all accounts",
		Long:    "Lists the buckets of all accounts, sorted by name, with each owner's canonical ID. With --json,\nprints one JSON object per page of results.",
		Example: "  holdfast admin bucket list\n  holdfast admin bucket list --prefix photo",
	}
	prefix := cmd.Flags().String("prefix", "", "only list buckets whose names have this `prefix`")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		t := display.NewTable("NAME", "OWNER", "CREATED")
		for next := (admin.BucketRange{Prefix: *prefix}); ; {
			page, err := admin.ListBuckets.Call(ctx, s.Client, next)
			if err != nil {
				return err
			}
			if s.JSON {
				if err := s.PrintJSON(&page); err != nil {
					return err
				}
			}
			for _, b := range page.Buckets {
				t.AddRow(b.Name, b.Owner, b.Created.Format(time.DateOnly))
			}
			if next.After = page.After; next.After == "" {
				break
			}
		}
		if !s.JSON {
			t.Print(s.Out)
		}
		return nil
	})
}

func newBucketUsageCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "usage BUCKET", Short: "Show the number of objects in a bucket and their size",
		Long: `Shows the number of objects and versions in a bucket, and their size before encryption and erasure
coding. The numbers are exact and are returned immediately, even for large buckets. Incomplete
multipart uploads are shown separately.`,
		Example: "  holdfast admin bucket usage photos\n  holdfast admin bucket usage photos --json | jq .bytes",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.GetBucketUsage, admin.NameRef{Name: args[0]}, formatBucketUsage)
	})
}

func newBucketQuotaCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "quota BUCKET SIZE|none", Short: "Limit the size of a bucket",
		Long: `Limits the total size of all versions and incomplete multipart uploads in a bucket, measured before
encryption and erasure coding. A write that would exceed the quota fails with QuotaExceeded. If the
bucket is already over the quota, its objects are kept, but new writes fail until it is below the
quota.

Use "none" to remove the quota.`,
		Example: "  holdfast admin bucket quota photos 500GiB\n  holdfast admin bucket quota photos none",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		size := int64(0)
		if !strings.EqualFold(args[1], "none") {
			var err error
			if size, err = quantity.ParseBytes(args[1]); err != nil {
				return err
			}
			if size == 0 {
				return fmt.Errorf(`a quota of 0 would block all writes; to remove the quota, use "none"`)
			}
		}
		return session.Report(ctx, s, admin.SetQuota, admin.Quota{Name: args[0], Bytes: size}, formatBucketUsage)
	})
}

func formatBucketUsage(u admin.BucketUsage) string {
	quota := "none"
	if u.Quota > 0 {
		quota = fmt.Sprintf("%s, %.1f %% used", display.Bytes(u.Quota), 100*float64(u.Bytes+u.UploadBytes)/float64(u.Quota))
	}
	return fmt.Sprintf("bucket          %s\nobjects         %s\nversions        %s\ndelete markers  %s\nbytes           %s\nupload bytes    %s\nquota           %s",
		u.Name, display.Count(u.Objects), display.Count(u.Versions), display.Count(u.DeleteMarkers), display.Bytes(u.Bytes), display.Bytes(u.UploadBytes), quota)
}
