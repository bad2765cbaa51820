package exchangecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/exchange/importer"
)

func newImportPurgeCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "purge SOURCE", Short: "Delete MinIO's files after a takeover of its drives",
		Long: `Deletes MinIO's copies of the objects on this cluster's drives. MinIO cannot start on the drives
afterward.

Each key is converted if necessary, read back, and checked before its files are deleted, so the purge
also works on drives that are more than half full. The files of a key that was skipped or fails the
check are kept. The command lists such keys, and exits with status 1.

The purge runs in the cluster, and resumes after a restart. The command shows its progress until it
ends or you press Ctrl-C. "holdfast admin import stop" cancels it.`,
		Example: "  holdfast admin import purge minio --yes",
	}
	yes := cmdline.Bool(cmd, "yes", "confirm that you will not return to MinIO")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		if !*yes {
			return errors.New("after a purge, MinIO can no longer start on these drives; to confirm, repeat the command with --yes")
		}
		if _, err := admin.PurgeImport.Call(ctx, s.Client, admin.SourceRef{Source: args[0]}); err != nil {
			return err
		}
		complete := false
		err := watchImport(ctx, s, args[0], func(st *importer.Status) bool {
			if st.Takeover == nil || st.Takeover.Purge == nil || st.Takeover.Purge.Ended.IsZero() {
				return false
			}
			complete = isPurged(st)
			return true
		})
		if err == nil && !complete {
			return cmdline.ExitIncomplete
		}
		return err
	})
}

// isPurged reports whether a purge has ended, and has kept no object's files.
func isPurged(st *importer.Status) bool {
	p := st.Takeover.Purge
	return p != nil && !p.Ended.IsZero() && !p.Canceled && len(st.Skipped) == 0 &&
		!slices.ContainsFunc(st.BucketStates, func(b importer.BucketState) bool { return b.Purge == nil || b.Purge.Kept > 0 || !b.Remaining.IsEmpty() })
}

// printTakeover prints the status of the import from this cluster's own drives.
func printTakeover(w *display.Screen, st *importer.Status) {
	summary := st.Summary()
	fmt.Fprintf(w, "%s: %s\n\n", st.Source, display.Printable(takeoverPhase(st, summary)))
	t := display.NewTable("BUCKET", ">VERSIONS", ">SIZE", ">SKIPPED KEYS", ">NOT CONVERTED", ">PURGED KEYS", ">KEPT KEYS", "WAITING FOR")
	notes, kept := slices.Clone(st.Takeover.Notes), []string(nil)
	for i := range st.BucketStates {
		b := &st.BucketStates[i]
		scan, purge := cmp.Or(b.Scan, &b.Current), cmp.Or(b.Purge, &importer.BucketPurge{})
		left, _ := b.Unconverted()
		t.AddRow(b.Bucket, display.Count(scan.Seen), display.Bytes(scan.SeenBytes), display.Count(scan.Failed), display.Count(left),
			display.Count(purge.Keys), display.Count(purge.Kept), display.OrDash(b.WaitReason))
		for _, text := range b.Notes {
			notes = append(notes, b.Bucket+": "+text)
		}
		for _, text := range b.DifferingSettings {
			notes = append(notes, b.Bucket+": setting differs from MinIO's: "+text)
		}
		if purge.Stale > 0 {
			kept = append(kept, fmt.Sprintf("%s: the remains of %s that were deleted from the other drives", b.Bucket, display.Plural(int(purge.Stale), "key")))
		}
	}
	if p := st.Takeover.Purge; p != nil && p.MissingDrives > 0 {
		kept = append(kept, "any files on "+display.Plural(p.MissingDrives, "missing drive"))
	}
	t.Print(w)
	printList(w, "Keys that were not imported, converted or purged", summary.Failures)
	printList(w, "Settings and users that were not imported", summary.LostSettings)
	printList(w, "Notes", notes)
	printList(w, "Other files that were not purged", kept)
	if summary.Waiting == "" {
		fmt.Fprint(w, "\n"+takeoverAdvice(st, summary))
	}
	fmt.Fprintln(w)
}

func printList(w io.Writer, title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(w, "\n%s:\n", title)
	}
	for _, text := range items {
		fmt.Fprintln(w, "  -", display.Printable(text))
	}
}

func takeoverPhase(st *importer.Status, summary *importer.TakeoverSummary) string {
	switch p := st.Takeover.Purge; {
	case summary.Scanning, p == nil && summary.Waiting != "":
		return summary.Waiting
	case p == nil:
		return "taken over at " + display.Timestamp(st.Switched)
	case p.Canceled:
		return "the purge was canceled at " + display.Timestamp(p.Ended)
	case !p.Ended.IsZero():
		return "the purge ended at " + display.Timestamp(p.Ended)
	case summary.Waiting != "":
		return "the purge is waiting: " + summary.Waiting
	}
	return "purging MinIO's files"
}

func takeoverAdvice(st *importer.Status, summary *importer.TakeoverSummary) (text string) {
	if summary.Versions > 0 {
		text = fmt.Sprintf("Only in MinIO's files, which Holdfast cannot repair: %s (%s).\n", display.Plural(int(summary.Versions), "version"), display.Bytes(summary.Bytes))
	}
	p := st.Takeover.Purge
	if summary.NoRoom && p == nil {
		text += "The drives are too full for a second copy. The purge converts the remaining versions key by key.\n"
	}
	if summary.FilesRemain {
		text += "MinIO's files still hold any objects that were deleted since, and open with SSE-C keys that were rotated since.\n"
	}
	switch {
	case p == nil || p.Canceled:
		text += "When you no longer need to return to MinIO, run: holdfast admin import purge " + st.Source + " --yes\n"
	case isPurged(st) && summary.FilesRemain:
		text += "No object depends on the remaining files. Delete them, and run: holdfast admin import finish minio --abandon\n"
	case isPurged(st):
		text += "No object depends on MinIO's files any more. To end the takeover, run: holdfast admin import finish " + st.Source + "\n"
	case !p.Ended.IsZero():
		text += "Some files were kept. Correct the causes or delete these versions, and purge again.\n"
	}
	return text
}
