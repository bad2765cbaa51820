package offlinecmd

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"holdfast/cli/display"
	"holdfast/rescue"
)

func formatRescueProgress(progress rescue.Progress) string {
	left := "…"
	if progress.Remaining > 0 {
		left = display.Duration(progress.Remaining)
	}
	return fmt.Sprintf("%s of %s versions, %s of %s, %s left", display.Count(progress.Done.Versions), display.Count(progress.Total.Versions),
		display.Bytes(progress.Done.Bytes), display.Bytes(progress.Total.Bytes), left)
}

// stateDescriptions returns each rescue state with its description, in display order.
func (r *rescueFlags) stateDescriptions() [][2]string {
	saved, sealed := "saved", "saved in encrypted form: the key is missing"
	if r.to == "" {
		saved, sealed = "can be saved", "encrypted: the key is missing"
	}
	return [][2]string{
		{string(rescue.Recovered), saved}, {string(rescue.Sealed), sealed},
		{string(rescue.Damaged), "corrupt: too few intact shards"}, {string(rescue.Lost), "lost: too few shards"},
		{string(rescue.NotImported), "not yet imported from its source"}, {string(rescue.Refused), "rejected by the target"},
		{string(rescue.Deleted), "already deleted"},
	}
}

// maxProblemsShown is the maximum number of problems that the report lists individually, one per
// object version.
const maxProblemsShown = 30

func (r *rescueFlags) printStates(w *display.Screen, states map[rescue.State]rescue.Count) {
	t := display.NewTable("STATE", ">VERSIONS", ">SIZE", "")
	for _, s := range r.stateDescriptions() {
		if c := states[rescue.State(s[0])]; c.Versions > 0 || s[0] == string(rescue.Recovered) {
			t.AddRow(s[0], display.Count(c.Versions), display.Bytes(c.Bytes), s[1])
		}
	}
	t.Print(w)
}

func printRescueProblems(w *display.Screen, entries []rescue.Entry) {
	var problems []string
	for i, e := range entries {
		if i == maxProblemsShown {
			problems = append(problems, "see versions.jsonl for the rest")
			break
		}
		problems = append(problems, fmt.Sprintf("%s %s/%s version %s: %s", e.State, e.Bucket, e.Key, e.Version, e.Reason))
	}
	display.PrintList(w, "Not saved, or saved incompletely:", problems)
}

func (r *rescueFlags) printHistories(w *display.Screen, report *rescue.Report) {
	if n := len(report.SupersededGroups); n > 0 {
		fmt.Fprintf(w, "\nFor %s, these drives hold only a history that the cluster has replaced. Add the other drives to get the current objects.\n",
			display.Plural(n, "metadata group"))
	}
	if len(report.Histories) > 0 {
		fmt.Fprintln(w, "\nThe metadata has more than one history, for example because of a recovery or a restored snapshot. "+
			"The versions below are not part of the current history. Review them: they can be lost writes, or objects that were deleted on purpose.")
	}
	for _, h := range report.Histories {
		fmt.Fprintf(w, "\n%s\n", h.Name)
		if len(h.Drives) > 0 {
			fmt.Fprintf(w, "Found in %s on %s\n", display.Plural(len(h.Groups), "metadata group"), strings.Join(h.Drives, ", "))
		}
		if h.Location != "" {
			fmt.Fprintf(w, "Saved to %s\n", h.Location)
		}
		r.printStates(w, h.States)
		printRescueProblems(w, h.Problems)
	}
}

// printReport prints the result of a rescue. The completed argument is false if the rescue ended
// with an error.
func (r *rescueFlags) printReport(w *display.Screen, report *rescue.Report, completed bool) error {
	if r.json {
		return json.NewEncoder(w).Encode(report)
	}
	r.printStates(w, report.States)
	if report.PreviouslyRecovered.Versions > 0 {
		fmt.Fprintf(w, "\nAlready saved by an earlier run: %s.\n", display.Plural(report.PreviouslyRecovered.Versions, "version"))
	}
	printRescueProblems(w, report.Problems)
	if report.States[rescue.NotImported].Versions > 0 {
		fmt.Fprintln(w, "\nThe versions that are \"elsewhere\" were not saved. After a takeover of MinIO's drives, their data is in MinIO's files, next to .holdfast. "+
			"Keep these drives, and import them into another cluster with \"holdfast admin import source add NAME --drives DIR...\". "+
			"The files lack all changes since the takeover, including deletions and key rotations.")
	}
	var drives []string
	for _, d := range report.MissingDrives {
		if d.Node != "" {
			d.Path += " on " + d.Node
		}
		drives = append(drives, d.Path)
	}
	display.PrintList(w, "Missing drives (including them may recover more objects):", drives)
	display.PrintList(w, "Problems found on the drives:", report.Notes)
	if len(report.LostGroups) > 0 {
		fmt.Fprintf(w, "\nThese drives have no replica of %s. The affected object names are lost, along with %s.\n",
			display.Plural(len(report.LostGroups), "metadata group"), display.Plural(report.Unnamed, "piece")+" of data")
	}
	if len(report.DamagedGroups) > 0 {
		fmt.Fprintf(w, "\nNo copy of %s is known to be both intact and current. Some objects may be lost without appearing in the list of versions, "+
			"some may be outdated, and deleted objects may reappear.\n",
			display.Plural(len(report.DamagedGroups), "metadata group"))
	}
	if len(report.MinorityGroups) > 0 {
		fmt.Fprintf(w, "\nThese drives hold intact logs for only a minority of the voting replicas of %s. The most recent changes may be missing.\n",
			display.Plural(len(report.MinorityGroups), "metadata group"))
	}
	if len(report.Backups) > 0 {
		oldest := slices.MinFunc(report.Backups, func(a, b rescue.UsedBackup) int { return a.Taken.Compare(b.Taken) })
		fmt.Fprintf(w, "\nRead %s, the oldest from %s.\n", display.Plural(len(report.Backups), "metadata backup"), display.Timestamp(oldest.Taken))
		if len(report.DamagedGroups)+len(report.MinorityGroups) > 0 {
			fmt.Fprintln(w, "Objects written since then may be missing. Objects deleted or overwritten since then may reappear, or be listed as lost.")
		}
	}
	if report.WithoutLock > 0 {
		fmt.Fprintf(w, "\nRetention and legal hold were not applied to %s, because the target bucket does not have Object Lock enabled.\n", display.Plural(report.WithoutLock, "version"))
	}
	r.printHistories(w, report)
	if completed && r.to == "" {
		fmt.Fprintln(w, "\nNothing was written. To save the objects, use --to.")
	}
	return w.Err()
}
