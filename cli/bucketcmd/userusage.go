package bucketcmd

import (
	"cmp"
	"context"
	"encoding/csv"
	"slices"
	"strconv"
	"strings"

	"holdfast/api/admin"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/object"
)

// UserUsageRow holds one user's storage usage across all buckets.
type UserUsageRow struct {
	// User is the user name, or role/NAME for a role. It is empty if the user is unknown or has
	// been deleted.
	User      string `json:"user"`
	UserID    string `json:"user_id,omitempty"` // unique ID; empty if unknown
	Account   string `json:"account,omitempty"` // account name
	AccountID string `json:"account_id,omitempty"`
	Buckets   int    `json:"buckets"`
	Objects   int64  `json:"objects"`
	Versions  int64  `json:"versions"`
	Bytes     int64  `json:"bytes"`
}

func (r *UserUsageRow) add(objects, versions, bytes int64) {
	if versions > 0 {
		r.Buckets++
	}
	r.Objects, r.Versions, r.Bytes = r.Objects+objects, r.Versions+versions, r.Bytes+bytes
}

// printUserUsage prints the storage usage of each user, largest first.
func printUserUsage(ctx context.Context, s *session.Session, prefix string, asCSV bool) error {
	rows, err := fetchUserUsageRows(ctx, s, prefix)
	switch {
	case err != nil:
		return err
	case s.JSON:
		return s.PrintJSON(struct {
			Usage []UserUsageRow `json:"usage"`
		}{rows})
	case asCSV:
		return writeUserCSV(s, rows)
	}
	t := display.NewTable("USER", "ACCOUNT", ">BUCKETS", ">OBJECTS", ">VERSIONS", ">SIZE")
	for i := range rows {
		r := &rows[i]
		name := r.User
		switch {
		case r.UserID == "":
			name = "(unknown)"
		case name == "":
			name = r.UserID + " (deleted)"
		}
		t.AddRow(name, cmp.Or(r.Account, "-"), strconv.Itoa(r.Buckets), display.Count(r.Objects), display.Count(r.Versions), display.Bytes(r.Bytes))
	}
	t.Print(s.Out)
	return nil
}

func fetchUserUsageRows(ctx context.Context, s *session.Session, prefix string) ([]UserUsageRow, error) {
	accounts, err := admin.ListAccounts.Call(ctx, s.Client, admin.None{})
	if err != nil {
		return nil, err
	}
	names := map[string]string{}
	for _, a := range accounts.Accounts {
		names[a.ID] = a.Name
	}
	sums := map[string]*UserUsageRow{}
	rowFor := func(u *admin.UserUsage) *UserUsageRow {
		if sums[u.ID] == nil {
			r := &UserUsageRow{UserID: u.ID}
			r.User, r.AccountID = userDisplayName(u)
			r.Account = names[r.AccountID]
			sums[u.ID] = r
		}
		return sums[u.ID]
	}
	err = forEachBucketUsage(ctx, s, prefix, true, func(b *admin.OwnedUsage) {
		rest := b.BucketUsage
		for i := range b.Users {
			u := &b.Users[i]
			rowFor(u).add(u.Objects, u.Versions, u.Bytes)
			rest.Objects, rest.Versions, rest.Bytes = rest.Objects-u.Objects, rest.Versions-u.Versions, rest.Bytes-u.Bytes
		}
		if rest.Versions > 0 {
			rowFor(&admin.UserUsage{}).add(rest.Objects, rest.Versions, rest.Bytes)
		}
	})
	rows := make([]UserUsageRow, 0, len(sums))
	for _, r := range sums {
		rows = append(rows, *r)
	}
	slices.SortFunc(rows, func(a, b UserUsageRow) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.UserID, b.UserID))
	})
	return rows, err
}

// userDisplayName returns the user's display name and account ID.
func userDisplayName(u *admin.UserUsage) (name, account string) {
	switch u.ID {
	case object.AnonymousWriter:
		return "anonymous", ""
	case policy.LogDelivery:
		return "(access logs)", ""
	}
	account, kind, name, ok := access.ParseARN(u.ARN)
	switch {
	case !ok: // a federated or deleted user
		if part := strings.SplitN(u.ARN, ":", 6); len(part) == 6 {
			return part[5], part[4]
		}
		return "", ""
	case kind == "user":
		return name, account
	case name == "":
		return kind, account // the account's root user
	}
	return kind + "/" + name, account
}

func writeUserCSV(s *session.Session, rows []UserUsageRow) error {
	records := [][]string{{"user", "user_id", "account", "account_id", "buckets", "objects", "versions", "bytes"}}
	for _, r := range rows {
		records = append(records, []string{escapeCSVFormula(r.User), escapeCSVFormula(r.UserID), escapeCSVFormula(r.Account),
			r.AccountID, strconv.Itoa(r.Buckets), decimal(r.Objects), decimal(r.Versions), decimal(r.Bytes)})
	}
	return csv.NewWriter(s.Out).WriteAll(records)
}
