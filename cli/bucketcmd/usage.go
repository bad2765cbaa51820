package bucketcmd

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
)

// UsageRow holds the storage usage of a bucket or an account.
type UsageRow struct {
	Bucket        string `json:"bucket,omitempty"`
	Buckets       int    `json:"buckets,omitempty"` // set only for accounts
	Account       string `json:"account"`           // account name
	AccountID     string `json:"account_id"`
	Objects       int64  `json:"objects"`
	Versions      int64  `json:"versions"`
	DeleteMarkers int64  `json:"delete_markers"`
	Bytes         int64  `json:"bytes"`
	UploadBytes   int64  `json:"upload_bytes"` // size of incomplete multipart uploads; not included in Bytes
	Quota         int64  `json:"quota_bytes,omitempty"`
	// Growth is the change in size over the last 30 days, in bytes. It is measured from the oldest
	// sample in that period, and is nil if unknown.
	Growth *int64 `json:"grown_bytes,omitempty"`
}

// add adds the counts of a bucket or an account to r.
func (r *UsageRow) add(other *UsageRow) {
	r.Buckets += max(1, other.Buckets)
	r.Objects += other.Objects
	r.Versions += other.Versions
	r.DeleteMarkers += other.DeleteMarkers
	r.Bytes += other.Bytes
	r.UploadBytes += other.UploadBytes
}

func newUsageCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Show storage usage by bucket, account or user",
		Long: `Shows the number of objects and versions in each bucket, and their size before encryption and
erasure coding, largest bucket first. The numbers are exact. Also shows the growth over the last 30
days, and when the cluster will be full at that rate.

UPLOADS is the size of incomplete multipart uploads. It is not included in SIZE, but counts toward
the quota.

--by-user groups objects by the user, role or root user that stored them. A multipart upload is
attributed to the user who started it. The user is unknown for objects that were replicated,
imported, or stored before version 0.3.0.`,
		Example: `  holdfast admin usage
  holdfast admin usage --by-account
  holdfast admin usage --by-user --prefix backup-
  holdfast admin usage --csv > usage.csv`,
	}
	prefix := cmd.Flags().String("prefix", "", "only include buckets whose names have this `prefix`")
	byAccount := cmdline.Bool(cmd, "by-account", "show totals per account")
	byUser := cmdline.Bool(cmd, "by-user", "show totals per user")
	asCSV := cmdline.Bool(cmd, "csv", "print CSV")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		if *asCSV && s.JSON {
			return errors.New("use --csv or --json, not both")
		}
		if *byUser && *byAccount {
			return errors.New("use --by-user or --by-account, not both")
		}
		if *byUser {
			return printUserUsage(ctx, s, *prefix, *asCSV)
		}
		rows, err := fetchUsageRows(ctx, s, *prefix)
		if err != nil {
			return err
		}
		g, err := fetchGrowth(ctx, s, rows, *prefix)
		if err != nil {
			return err
		}
		if *byAccount {
			rows = sumByAccount(rows)
		}
		slices.SortFunc(rows, func(a, b UsageRow) int {
			return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Bucket, b.Bucket), cmp.Compare(a.AccountID, b.AccountID))
		})
		switch {
		case s.JSON:
			return s.PrintJSON(struct {
				Usage  []UsageRow   `json:"usage"`
				Growth *UsageGrowth `json:"growth,omitempty"`
			}{rows, g})
		case *asCSV:
			return writeUsageCSV(s, rows, *byAccount)
		}
		printUsageTable(s, rows, *byAccount)
		g.print(s.Out)
		return nil
	})
}

// forEachBucketUsage fetches all pages of bucket usage and calls fn for each bucket.
func forEachBucketUsage(ctx context.Context, s *session.Session, prefix string, perUser bool, fn func(*admin.OwnedUsage)) error {
	for next := (admin.UsageRange{BucketRange: admin.BucketRange{Prefix: prefix}, Users: perUser}); ; {
		page, err := admin.ListUsage.Call(ctx, s.Client, next)
		if err != nil {
			return err
		}
		for i := range page.Buckets {
			fn(&page.Buckets[i])
		}
		if next.After = page.After; next.After == "" {
			return nil
		}
	}
}

func fetchUsageRows(ctx context.Context, s *session.Session, prefix string) ([]UsageRow, error) {
	accounts, err := admin.ListAccounts.Call(ctx, s.Client, admin.None{})
	if err != nil {
		return nil, err
	}
	owners := map[string]admin.Account{}
	for _, a := range accounts.Accounts {
		owners[a.Canonical] = a
	}
	rows := []UsageRow{}
	err = forEachBucketUsage(ctx, s, prefix, false, func(b *admin.OwnedUsage) {
		owner := owners[b.Owner]
		rows = append(rows, UsageRow{
			Bucket: b.Name, Account: owner.Name, AccountID: owner.ID, Objects: b.Objects,
			Versions: b.Versions, DeleteMarkers: b.DeleteMarkers, Bytes: b.Bytes, Quota: b.Quota,
			UploadBytes: b.UploadBytes,
		})
	})
	return rows, err
}

// sumByAccount aggregates per-bucket rows into one row per account.
func sumByAccount(rows []UsageRow) []UsageRow {
	sums := map[string]*UsageRow{}
	for _, r := range rows {
		sum := sums[r.AccountID]
		if sum == nil {
			sum = &UsageRow{Account: r.Account, AccountID: r.AccountID}
			sums[r.AccountID] = sum
		}
		sum.add(&r)
		if sum.Buckets == 1 {
			sum.Growth = new(int64)
		}
		if sum.Growth != nil && r.Growth != nil {
			*sum.Growth += *r.Growth
		} else {
			sum.Growth = nil // the total is unknown if any bucket's growth is unknown
		}
	}
	all := make([]UsageRow, 0, len(sums))
	for _, sum := range sums {
		all = append(all, *sum)
	}
	return all
}

func printUsageTable(s *session.Session, rows []UsageRow, byAccount bool) {
	head, name := "BUCKET", func(r *UsageRow) string { return r.Bucket }
	if byAccount {
		head, name = ">BUCKETS", func(r *UsageRow) string { return strconv.Itoa(r.Buckets) }
	}
	t := display.NewTable(head, "ACCOUNT", ">OBJECTS", ">VERSIONS", ">DELETE MARKERS", ">SIZE", ">GROWTH", ">QUOTA", ">UPLOADS")
	var sum UsageRow
	for i := range rows {
		r := &rows[i]
		quota := "-"
		if r.Quota > 0 {
			quota = display.Bytes(r.Quota)
		}
		t.AddRow(name(r), r.Account, display.Count(r.Objects), display.Count(r.Versions),
			display.Count(r.DeleteMarkers), display.Bytes(r.Bytes), formatGrowth(r.Growth), quota,
			display.Bytes(r.UploadBytes))
		sum.add(r)
	}
	total := "total"
	if byAccount {
		total = strconv.Itoa(sum.Buckets)
	}
	t.AddRow(total, "all", display.Count(sum.Objects), display.Count(sum.Versions),
		display.Count(sum.DeleteMarkers), display.Bytes(sum.Bytes), "", "", display.Bytes(sum.UploadBytes))
	t.Print(s.Out)
}

func writeUsageCSV(s *session.Session, rows []UsageRow, byAccount bool) error {
	first := "bucket"
	if byAccount {
		first = "buckets"
	}
	records := [][]string{{first, "account", "account_id", "objects", "versions", "delete_markers", "bytes", "quota_bytes", "upload_bytes"}}
	for _, r := range rows {
		name := r.Bucket
		if byAccount {
			name = strconv.Itoa(r.Buckets)
		}
		records = append(records, []string{escapeCSVFormula(name), escapeCSVFormula(r.Account), r.AccountID, decimal(r.Objects),
			decimal(r.Versions), decimal(r.DeleteMarkers), decimal(r.Bytes), decimal(r.Quota), decimal(r.UploadBytes)})
	}
	return csv.NewWriter(s.Out).WriteAll(records)
}

// escapeCSVFormula prefixes text with a single quote if a spreadsheet would otherwise interpret it
// as a formula.
func escapeCSVFormula(text string) string {
	if text != "" && strings.ContainsRune("=+-@\t\r", rune(text[0])) {
		return "'" + text
	}
	return text
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }
