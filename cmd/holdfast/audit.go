package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"holdfast/internal/audit"
)

// errAuditVerifyFailed makes "holdfast audit verify" exit with status 1 after it has printed the
// details.
var errAltered = errors.New("the audit log is not whole")

func newAudit() *cobra.Command {
	cmd := &cobra.Command{Use: "audit", Short: "Verify files of the audit log", Example: "  holdfast audit verify /var/log/holdfast", Args: cobra.NoArgs}
	cmd.AddCommand(newAuditVerify())
	return cmd
}

func newAuditVerify() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "verify FILE...",
		Short: "Find lines that are missing or were altered",
		Long: `Reads files of one node or of several, or directories with them, and checks the numbers and the chain of hashes. It needs no server.

The chain shows changes by people who do not recompute it. If others can write to the files, have the lines sent to another machine, too.
Files that a receiver has written can be verified as well, with the lines of several nodes in one file. Lines that are missing behind the last
one leave no trace: compare its number with that of the node. A log that does not start at line 1 is reported, but is not an error.

Exit status: 0 if all lines are there as they were written; 1 if not, or if the node could not write some.`,
		Example: `  holdfast audit verify /var/log/holdfast
  holdfast audit verify audit-*.log --json`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			files, err := auditFiles(args)
			if err != nil {
				return err
			}
			reports, err := audit.Verify(files)
			if err != nil {
				return err
			}
			if asJSON {
				err = json.NewEncoder(newScreen(cmd.OutOrStdout())).Encode(reports)
			} else {
				err = printReports(newScreen(cmd.OutOrStdout()), reports)
			}
			for _, r := range reports {
				if err == nil && (len(r.Faults) > 0 || r.Lost > 0) {
					err = errAltered
				}
			}
			return err
		},
	}
	boolVar(cmd.Flags(), &asJSON, "json", false, "print JSON")
	return cmd
}

// findAuditFiles expands each directory in args to the audit log files that it contains, including
// archives. Other paths are returned unchanged.
func auditFiles(args []string) (files []string, err error) {
	for _, path := range args {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			files = append(files, path)
			continue
		}
		some, err := filepath.Glob(filepath.Join(path, "audit-*.log"))
		if err != nil {
			return nil, err
		}
		for _, dir := range []string{audit.ArchiveDir, audit.SessionDir} {
			archived, err := filepath.Glob(filepath.Join(path, dir, "audit-*.log"))
			if err != nil {
				return nil, err
			}
			some = append(some, archived...)
		}
		if len(some) == 0 {
			return nil, fmt.Errorf("%s has no files of an audit log", path)
		}
		files = append(files, some...)
	}
	return files, nil
}

func printReports(w io.Writer, reports []*audit.Report) error {
	for _, r := range reports {
		name := printable(r.Node)
		if r.Archive {
			name += ", archive of " + r.ArchiveName()
		}
		fmt.Fprintf(w, "%s: %s, number %d to %d, from %s to %s\n", name, plural(int64(r.Lines), "line"), r.First, r.Last, r.From.Local().Format(time.DateTime), r.To.Local().Format(time.DateTime))
		printStart(w, r)
		for _, f := range r.Faults {
			fmt.Fprintf(w, "  %s, line %d: %s\n", printable(f.File), f.Line, printable(f.What))
		}
		if r.Lost > 0 {
			fmt.Fprintf(w, "  The node could not write %s.\n", plural(int64(r.Lost), "line"))
		}
		for _, t := range r.Crashes {
			fmt.Fprintf(w, "  The node had not stopped in order before it started at %s: after a power cut, the last second before may be missing.\n", t.Local().Format(time.DateTime))
		}
		switch {
		case len(r.Faults) > 0:
		case r.Lost > 0 || len(r.Crashes) > 0:
			fmt.Fprintln(w, "  All other lines are there, and none is altered.")
		case r.First > 1:
			fmt.Fprintf(w, "  From number %d on, no line is missing or altered.\n", r.First)
		default:
			fmt.Fprintln(w, "  No line is missing or altered.")
		}
	}
	return nil
}

// printMissingStart prints a note if the log does not start at line 1, and reports whether the node
// recorded deleting the earlier lines.
func printStart(w io.Writer, r *audit.Report) {
	if r.First <= 1 {
		return
	}
	fmt.Fprintf(w, "  The log does not start at line 1: the %s before number %d cannot be verified.\n", plural(int64(r.First-1), "line"), r.First)
	switch {
	case r.Archive:
	case r.TrimmedThrough >= r.First-1:
		fmt.Fprintln(w, "  The node deleted them to free space.")
	default:
		fmt.Fprintf(w, "  These files have no record that the node deleted the numbers %d to %d.\n", r.TrimmedThrough+1, r.First-1)
	}
}
