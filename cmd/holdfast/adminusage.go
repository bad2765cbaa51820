package main

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
)

// usageRow holds the storage usage of a bucket or an account.
type usageRow struct {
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

func (cli *adminCLI) newUsageCmd() *cobra.Command {
	var prefix string
	var byAccount, byUser, asCSV bool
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
		Args: cobra.NoArgs,
		RunE: cli.withSession(func(ctx context.Context, s *session, _ []string) error {
			if asCSV && s.json {
				return errors.New("use --csv or --json, not both")
			}
			if byUser && byAccount {
				return errors.New("use --by-user or --by-account, not both")
			}
			if byUser {
				return s.printUserUsage(ctx, prefix, asCSV)
			}
			rows, err := s.fetchUsageRows(ctx, prefix)
			if err != nil {
				return err
			}
			g, err := s.fetchGrowth(ctx, rows, prefix)
			if err != nil {
				return err
			}
			if byAccount {
				rows = sumByAccount(rows)
			}
			slices.SortFunc(rows, func(a, b usageRow) int {
				return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Bucket, b.Bucket), cmp.Compare(a.AccountID, b.AccountID))
			})
			switch {
			case s.json:
				return s.printJSON(struct {
					Usage  []usageRow   `json:"usage"`
					Growth *usageGrowth `json:"growth,omitempty"`
				}{rows, g})
			case asCSV:
				return writeUsageCSV(s, rows, byAccount)
			}
			if err := s.printUsageTable(rows, byAccount); err != nil {
				return err
			}
			return g.print(s.out)
		}),
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "only include buckets whose names have this `prefix`")
	boolVar(cmd.Flags(), &byAccount, "by-account", false, "show totals per account")
	boolVar(cmd.Flags(), &byUser, "by-user", false, "show totals per user")
	boolVar(cmd.Flags(), &asCSV, "csv", false, "print CSV")
	return cmd
}

func (s *session) fetchAccounts(ctx context.Context) ([]admin.Account, error) {
	var known struct {
		Accounts []admin.Account `json:"accounts"`
	}
	err := s.client.get(ctx, "accounts", nil, &known)
	return known.Accounts, err
}

// forEachBucketUsage fetches all pages of bucket usage and calls fn for each bucket.
func (s *session) forEachBucketUsage(ctx context.Context, args url.Values, fn func(*admin.OwnedUsage)) error {
	for {
		var page admin.UsagePage
		if err := s.client.get(ctx, "usage", args, &page); err != nil {
			return err
		}
		for i := range page.Buckets {
			fn(&page.Buckets[i])
		}
		if page.After == "" {
			return nil
		}
		args.Set("after", page.After)
	}
}

func (s *session) fetchUsageRows(ctx context.Context, prefix string) ([]usageRow, error) {
	accounts, err := s.fetchAccounts(ctx)
	if err != nil {
		return nil, err
	}
	owners := map[string]admin.Account{}
	for _, a := range accounts {
		owners[a.Canonical] = a
	}
	rows := []usageRow{}
	err = s.forEachBucketUsage(ctx, url.Values{"prefix": {prefix}}, func(b *admin.OwnedUsage) {
		owner := owners[b.Owner]
		rows = append(rows, usageRow{
			Bucket: b.Name, Account: owner.Name, AccountID: owner.ID, Objects: b.Objects, Versions: b.Versions, DeleteMarkers: b.DeleteMarkers, Bytes: b.Bytes, Quota: b.Quota,
			UploadBytes: b.UploadBytes,
		})
	})
	return rows, err
}

// sumByAccount aggregates per-bucket rows into one row per account.
func sumByAccount(rows []usageRow) []usageRow {
	sums := map[string]*usageRow{}
	for _, r := range rows {
		sum := sums[r.AccountID]
		if sum == nil {
			sum = &usageRow{Account: r.Account, AccountID: r.AccountID}
			sums[r.AccountID] = sum
		}
		sum.Buckets++
		sum.Objects += r.Objects
		sum.Versions += r.Versions
		sum.DeleteMarkers += r.DeleteMarkers
		sum.Bytes += r.Bytes
		sum.UploadBytes += r.UploadBytes
		if sum.Buckets == 1 {
			sum.Growth = new(int64)
		}
		if sum.Growth != nil && r.Growth != nil {
			*sum.Growth += *r.Growth
		} else {
			sum.Growth = nil // the total is unknown if any bucket's growth is unknown
		}
	}
	all := make([]usageRow, 0, len(sums))
	for _, sum := range sums {
		all = append(all, *sum)
	}
	return all
}

func (s *session) printUsageTable(rows []usageRow, byAccount bool) error {
	head, name := "BUCKET", func(r *usageRow) string { return r.Bucket }
	if byAccount {
		head, name = ">BUCKETS", func(r *usageRow) string { return strconv.Itoa(r.Buckets) }
	}
	t := newTable(head, "ACCOUNT", ">OBJECTS", ">VERSIONS", ">DELETE MARKERS", ">SIZE", ">GROWTH", ">QUOTA", ">UPLOADS")
	var sum usageRow
	for i := range rows {
		r := &rows[i]
		quota := "-"
		if r.Quota > 0 {
			quota = formatBytes(r.Quota)
		}
		t.addRow(name(r), r.Account, formatCount(r.Objects), formatCount(r.Versions), formatCount(r.DeleteMarkers), formatBytes(r.Bytes), formatGrowth(r.Growth), quota,
			formatBytes(r.UploadBytes))
		sum.UploadBytes += r.UploadBytes
		sum.Buckets += max(1, r.Buckets)
		sum.Objects, sum.Versions, sum.DeleteMarkers, sum.Bytes = sum.Objects+r.Objects, sum.Versions+r.Versions, sum.DeleteMarkers+r.DeleteMarkers, sum.Bytes+r.Bytes
	}
	total := "total"
	if byAccount {
		total = strconv.Itoa(sum.Buckets)
	}
	t.addRow(total, "all", formatCount(sum.Objects), formatCount(sum.Versions), formatCount(sum.DeleteMarkers), formatBytes(sum.Bytes), "", "", formatBytes(sum.UploadBytes))
	return t.write(s.out)
}

func writeUsageCSV(s *session, rows []usageRow, byAccount bool) error {
	w := csv.NewWriter(s.out)
	first := "bucket"
	if byAccount {
		first = "buckets"
	}
	// errors are reported by w.Error below
	_ = w.Write([]string{first, "account", "account_id", "objects", "versions", "delete_markers", "bytes", "quota_bytes", "upload_bytes"})
	for _, r := range rows {
		name := r.Bucket
		if byAccount {
			name = strconv.Itoa(r.Buckets)
		}
		n := func(v int64) string { return strconv.FormatInt(v, 10) }
		// errors are reported by w.Error below
		_ = w.Write([]string{escapeCSVFormula(name), escapeCSVFormula(r.Account), r.AccountID, n(r.Objects), n(r.Versions), n(r.DeleteMarkers), n(r.Bytes), n(r.Quota), n(r.UploadBytes)})
	}
	w.Flush()
	return w.Error()
}

// escapeCSVFormula prefixes text with a single quote if a spreadsheet would otherwise interpret it
// as a formula.
func escapeCSVFormula(text string) string {
	if text != "" && strings.ContainsRune("=+-@\t\r", rune(text[0])) {
		return "'" + text
	}
	return text
}
