package offlinecmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/internal/audit"
)

// errAuditVerifyFailed is returned by "holdfast audit verify" after it has printed the problems, so
// that the command exits with status 1.
var errAuditVerifyFailed = errors.New("the audit log is incomplete or has been modified")

// NewAuditCmd returns "holdfast audit".
func NewAuditCmd() *cobra.Command {
	return cmdline.Group("audit", "Verify audit log files", "", "  holdfast audit verify /var/log/holdfast", newAuditVerifyCmd())
}

func newAuditVerifyCmd() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "verify FILE...",
		Short: "Check an audit log for missing or modified lines",
		Long: `Verifies the sequence numbers and the hash chain of audit log files. Arguments can be files or
directories, from one or more nodes. Files written by an audit target are also accepted, even if
they mix lines from several nodes. No running server is required.

The hash chain does not detect an attacker who recomputes it. If other users can write to the
files, also send the log to another machine.

Lines removed from the end of a log cannot be detected, so compare the last sequence number with
the node's. A log that does not start at line 1 is reported, but is not an error.

The exit status is 0 if the log is intact, and 1 if lines are missing, were modified, or could not
be written by the node.`,
		Example: `  holdfast audit verify /var/log/holdfast
  holdfast audit verify audit-*.log --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			files, err := findAuditFiles(args)
			if err != nil {
				return err
			}
			reports, err := audit.Verify(files)
			if err != nil {
				return err
			}
			if asJSON {
				err = json.NewEncoder(display.NewScreen(cmd.OutOrStdout())).Encode(reports)
			} else {
				err = printAuditReports(display.NewScreen(cmd.OutOrStdout()), reports)
			}
			for _, r := range reports {
				if err == nil && (len(r.Faults) > 0 || r.Lost > 0) {
					err = errAuditVerifyFailed
				}
			}
			return err
		},
	}
	cmdline.BoolVar(cmd.Flags(), &asJSON, "json", false, "print the result as JSON")
	return cmd
}

// findAuditFiles expands each directory in args to the audit log files that it contains, including
// archives. Other paths are returned unchanged.
func findAuditFiles(args []string) (files []string, err error) {
	for _, path := range args {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			files = append(files, path)
			continue
		}
		var matches []string
		for _, dir := range []string{"", audit.ArchiveDir, audit.SessionDir} {
			found, err := filepath.Glob(filepath.Join(path, dir, "audit-*.log"))
			if err != nil {
				return nil, err
			}
			matches = append(matches, found...)
		}
		if len(matches) == 0 {
			return nil, fmt.Errorf("no audit log files found in %s", path)
		}
		files = append(files, matches...)
	}
	return files, nil
}

func printAuditReports(w io.Writer, reports []*audit.Report) error {
	for _, r := range reports {
		name := display.Printable(r.Node)
		if r.Archive {
			name += ", archive of " + r.ArchiveName()
		}
		fmt.Fprintf(w, "%s: %s, sequence numbers %d to %d, from %s to %s\n", name, display.Plural(int64(r.Lines), "line"),
			r.First, r.Last, r.From.Local().Format(time.DateTime), r.To.Local().Format(time.DateTime))
		printMissingStartNote(w, r)
		for _, f := range r.Faults {
			fmt.Fprintf(w, "  %s, line %d: %s\n", display.Printable(f.File), f.Line, display.Printable(f.What))
		}
		if r.Lost > 0 {
			fmt.Fprintf(w, "  The node failed to write %s.\n", display.Plural(int64(r.Lost), "line"))
		}
		for _, t := range r.Crashes {
			fmt.Fprintf(w, "  The node restarted at %s after an unclean shutdown. If it lost power, the last second of lines before the shutdown may be missing.\n", t.Local().Format(time.DateTime))
		}
		switch {
		case len(r.Faults) > 0:
		case r.Lost > 0 || len(r.Crashes) > 0:
			fmt.Fprintln(w, "  All other lines are present and unmodified.")
		case r.First > 1:
			fmt.Fprintf(w, "  No lines are missing or modified from sequence number %d onward.\n", r.First)
		default:
			fmt.Fprintln(w, "  No lines are missing or modified.")
		}
	}
	return nil
}

// printMissingStartNote prints a note if the log does not start at line 1. The note states whether
// the log contains a record of the node deleting the earlier lines.
func printMissingStartNote(w io.Writer, r *audit.Report) {
	if r.First <= 1 {
		return
	}
	fmt.Fprintf(w, "  The log does not start at line 1: the %s before sequence number %d cannot be verified.\n", display.Plural(int64(r.First-1), "line"), r.First)
	switch {
	case r.Archive:
	case r.TrimmedThrough >= r.First-1:
		fmt.Fprintln(w, "  The node deleted them to free space.")
	default:
		fmt.Fprintf(w, "  These files contain no record that the node deleted lines %d to %d.\n", r.TrimmedThrough+1, r.First-1)
	}
}
