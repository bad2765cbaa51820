package diagnosticcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/internal/audit"
)

func newAuditCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("audit", "Search the audit logs", "", "  holdfast admin audit search --bucket photos --changes", newAuditSearchCmd(cli))
}

// auditQuery holds the filters of "audit search".
type auditQuery struct {
	admin.AuditSearch
	since, until string
	limit        int
	period       []string // since and until as they were parsed, for display
}

func newAuditSearchCmd(cli *session.CLI) *cobra.Command {
	var q auditQuery
	cmd := &cobra.Command{
		Use:   "search",
		Short: "Search the audit logs of all nodes for requests and changes",
		Long: `Searches the audit logs of all nodes (see the server's --audit-log) and shows the most recent
matching entries. For a denied request, STATUS includes the denied action. With --json, prints the
full entries. Fails if no node has an audit log.

` + cmdline.TimeArgHelp,
		Example: `  holdfast admin audit search --bucket photos --key 2026/summer.jpg --changes
  holdfast admin audit search --user backup --since 7d
  holdfast admin audit search --status 403 --since 1h
  holdfast admin audit search --operation DeleteObject --since 2026-12-20 --until "2026-12-21 12:00"`,
	}
	flags := cmd.Flags()
	flags.StringVar(&q.Bucket, "bucket", "", "only show requests for this `bucket`")
	flags.StringVar(&q.Key, "key", "", "only show requests for object keys with this `prefix`")
	flags.StringVar(&q.User, "user", "", "only show requests by this user: `name`, ARN, OIDC subject, or access key (including its sessions)")
	flags.StringVar(&q.Operation, "operation", "", "only show the operation with this `name`, such as DeleteObject")
	flags.StringVar(&q.Status, "status", "", "only show responses with this HTTP `status`, such as 403 or 5xx")
	flags.StringVar(&q.RequestID, "request-id", "", "only show the request with this `ID` (x-amz-request-id)")
	flags.StringVar(&q.since, "since", "", "earliest `time`")
	flags.StringVar(&q.until, "until", "", "latest `time`")
	cmdline.BoolVar(flags, &q.Changes, "changes", false, "omit read-only requests")
	flags.IntVar(&q.limit, "limit", 100, "maximum `number` of entries")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		found, err := searchAudit(ctx, s, &q, time.Now())
		if err != nil {
			return err
		}
		if err := checkAuditSearched(found); err != nil {
			return err
		}
		return s.Print(found, func() {
			if len(q.period) > 0 {
				fmt.Fprintf(s.Prompt.Out, "Searched %s.\n", strings.Join(q.period, " and "))
			}
			printAuditEntries(s, found, q.Key)
		})
	})
}

// searchAudit fetches pages of matching audit entries, newest first, until it has q.limit entries
// or there are no more.
func searchAudit(ctx context.Context, s *session.Session, q *auditQuery, now time.Time) (*operations.AuditPage, error) {
	if q.limit < 1 {
		return nil, fmt.Errorf("--limit must be at least 1, got %d", q.limit)
	}
	q.RequestID = strings.TrimSpace(q.RequestID)
	for _, flag := range []struct {
		name, text string
		time       *time.Time
	}{{"since", q.since, &q.Since}, {"until", q.until, &q.Until}} {
		if flag.text == "" {
			continue
		}
		var err error
		if *flag.time, err = cmdline.ParseTimeArg(flag.text, now); err != nil {
			return nil, fmt.Errorf("--%s: %w", flag.name, err)
		}
		q.period = append(q.period, flag.name+" "+display.ZonedTime(*flag.time))
	}
	all := &operations.AuditPage{Lines: []json.RawMessage{}}
	seen := map[string]bool{} // Entries with the last timestamp of a page are repeated on the next page.
	for {
		q.Limit = int64(min(audit.MaxResults, q.limit-len(all.Lines)+len(seen)))
		page, err := admin.SearchAudit.Call(ctx, s.Client, q.AuditSearch)
		if err != nil {
			return nil, err
		}
		all.More, all.Complete, all.Missing = page.More, page.Complete, page.Missing
		all.ChangesComplete, all.Disabled = page.ChangesComplete, page.Disabled
		before, last := len(all.Lines), time.Time{}
		for _, line := range page.Lines {
			if seen[string(line)] {
				continue
			}
			e := parseAuditEntry(line)
			if !e.Time.Equal(last) {
				clear(seen)
			}
			last, seen[string(line)] = e.Time, true
			if len(all.Lines) == q.limit {
				all.More = true
				return all, nil
			}
			all.Lines = append(all.Lines, line)
		}
		if !page.More || len(all.Lines) == before || len(all.Lines) == q.limit {
			return all, nil
		}
		q.Until = last
	}
}

// checkAuditSearched returns an error if no log was searched, so that an empty result is not taken
// as proof that nothing happened.
func checkAuditSearched(page *operations.AuditPage) error {
	if len(page.Missing) == 0 || len(page.Lines) > 0 || !page.Complete.IsZero() {
		return nil
	}
	unknown := slices.DeleteFunc(slices.Clone(page.Missing), func(node string) bool { return slices.Contains(page.Disabled, node) })
	if len(unknown) > 0 {
		return fmt.Errorf("cannot search any audit log; check that --audit-log is set and that these nodes are reachable: %s", display.Printable(strings.Join(unknown, ", ")))
	}
	return errors.New("no node has an audit log: start the nodes with --audit-log DIR")
}

// formatRequestDuration formats the duration of a request in milliseconds.
func formatRequestDuration(api *audit.API) string {
	if api.StatusCode == 0 { // not a request
		return "-"
	}
	return fmt.Sprintf("%.1f ms", float64(api.TookNS)/float64(time.Millisecond))
}

// formatRequestArgs formats the arguments of an admin request as sorted name=value pairs.
func formatRequestArgs(request map[string]string) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(request)) {
		all = append(all, name+"="+request[name])
	}
	return strings.Join(all, " ")
}

func parseAuditEntry(line json.RawMessage) *audit.Entry {
	e := &audit.Entry{}
	if json.Unmarshal(line, e) != nil || e.API == nil {
		e.API = &audit.API{}
	}
	return e
}

// printAuditEntries prints the search results as a table. For multi-object requests, it shows only
// the objects whose keys start with keyPrefix.
func printAuditEntries(s *session.Session, page *operations.AuditPage, keyPrefix string) {
	t := display.NewTable("TIME", "ACCOUNT", "USER", "OPERATION", "OBJECT", "VERSION", "STATUS", ">DURATION", "FROM", "NODE")
	for _, line := range page.Lines {
		e := parseAuditEntry(line)
		status := strconv.Itoa(e.API.StatusCode)
		if e.API.StatusCode == 0 {
			status = "-"
		}
		objects := e.API.Objects
		if len(objects) == 0 {
			objects = []audit.Object{{Name: e.API.Object, VersionID: e.API.VersionID, DeleteMarker: e.API.DeleteMarker, Removed: e.API.Removed, Error: e.Error}}
		}
		for _, o := range objects {
			if len(e.API.Objects) > 0 && !strings.HasPrefix(o.Name, keyPrefix) {
				continue
			}
			name, version := e.API.Bucket, o.VersionID
			switch {
			case o.Name != "":
				name += "/" + o.Name
			case name == "":
				name = formatRequestArgs(e.Request)
			}
			switch {
			case o.DeleteMarker && o.Removed:
				version += " (delete marker, removed)"
			case o.DeleteMarker:
				version += " (delete marker)"
			case o.Removed:
				version += " (removed)"
			}
			result := strings.TrimSpace(status + " " + o.Error)
			if o.Error == "AccessDenied" && e.MissingAction != "" {
				result += " (" + e.MissingAction + ")"
			}
			t.AddRow(e.Time.Local().Format(time.DateTime), cmp.Or(e.Account, "-"), e.Caller(), e.API.Name,
				display.Printable(name), version, result, formatRequestDuration(e.API), e.RemoteHost, e.Node)
		}
	}
	if len(page.Lines) > 0 {
		t.Print(s.Out)
	}
	var notes []string
	switch {
	case page.More:
		notes = append(notes, "There are older entries. Use --limit or --until to see them.")
	case len(page.Lines) == 0:
		notes = append(notes, "No matching entries found.")
	}
	if !page.Complete.IsZero() {
		notes = append(notes, "The logs go back to "+display.ZonedTime(page.Complete)+".")
	}
	if since := page.ChangesComplete; !since.IsZero() && since.Before(page.Complete) {
		notes = append(notes, "Entries for changes go back to "+display.ZonedTime(since)+".")
	}
	if len(page.Missing) > 0 {
		notes = append(notes, "Nodes not searched because they are unreachable, run an older release or have no audit log (--audit-log): "+strings.Join(page.Missing, ", "))
	}
	fmt.Fprintln(s.Out, strings.Join(notes, "\n"))
}
