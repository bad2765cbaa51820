package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/exchange/importer"
)

func (f *adminFlags) newImportVerify() *cobra.Command {
	return &cobra.Command{
		Use: "verify SOURCE", Short: "Compare both sides, and say whether everything has arrived",
		Long: `Compares all versions of the imported buckets with the source: IDs, order, sizes, ETags, times, metadata, tags and locks. It reads no data,
because each copy was verified when it was made. It also compares the settings of the buckets.

Before the switch, the command corrects tags and locks that changed at the source after a version was copied; nothing else finds these. It lists all
other differences. After the switch it changes nothing: clients may have changed or deleted objects since.

It also lists buckets of the source that are not imported, for example because they were made after the start.`,
		Example: "  holdfast admin import verify old", Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			var j importer.Job
			if err := s.client.change(ctx, "imports/verify", url.Values{"source": args}, &j); err != nil {
				return err
			}
			var last *importer.Status
			err := s.watchImport(ctx, args[0], func(st *importer.Status) bool {
				last = st
				compared := func(m importer.Moved) bool { return m.Verified != nil && !m.Verified.Began.Before(j.Verify) }
				return len(st.Moved) == len(st.Buckets) && !slices.ContainsFunc(st.Moved, func(m importer.Moved) bool { return !compared(m) })
			})
			if err != nil || last == nil || s.json || ctx.Err() != nil {
				return err
			}
			_, err = fmt.Fprint(s.out, verdict(last))
			return err
		}),
	}
}

// settingDiffCounts counts the bucket settings that differ from the source, grouped by the action
// that the operator has to take.
type otherSettings struct{ lost, targets, quotas, extra int }

func (o *otherSettings) add(differences []string) {
	for _, d := range differences {
		switch {
		case importer.OnlyHere(d):
			o.extra++
		case importer.NamesTarget(d):
			o.targets++
		case importer.IsQuota(d):
			o.quotas++
		default:
			o.lost++
		}
	}
}

func (o *otherSettings) text() (text string) {
	for _, x := range []struct {
		n    int
		what string
	}{
		{o.lost, "Settings of buckets that are not the same here: %d. They are listed above.\n"},
		{o.targets, "Notification and replication rules that are not the same here: %d. They are listed above. Define their targets and put them again, if you need them here.\n"},
		{o.quotas, "Quotas that are not the same here, or cannot be read at the source: %d. They are listed above. Set them with \"holdfast admin bucket quota\".\n"},
		{o.extra, "Settings of buckets that the source does not have: %d. They are listed above. Delete them here if you do not want them.\n"},
	} {
		if x.n > 0 {
			text += fmt.Sprintf(x.what, x.n)
		}
	}
	return text
}

// formatVerifyResult summarizes the result of "import verify".
func verdict(st *importer.Status) string {
	var all importer.Pass
	var settings otherSettings
	away := int64(0)
	for i := range st.Moved {
		m, p := &st.Moved[i], st.Moved[i].Verified
		settings.add(m.Differs)
		all.Seen, all.Settled, all.Missing, all.Failed = all.Seen+p.Seen, all.Settled+p.Settled, all.Missing+p.Missing, all.Failed+p.Failed
		if m.Left != nil {
			away, all.Customer = away+m.Left.Versions, all.Customer+m.Left.Customer
		} else {
			all.Customer += p.Customer
		}
	}
	text := fmt.Sprintf("Compared %s versions in %s: %s had other tags or locks and were corrected, %s are not here, %s keys differ.\n",
		countText(all.Seen), plural(len(st.Moved), "bucket"), countText(all.Settled), countText(all.Missing), countText(all.Failed)) + settings.text()
	if len(st.Missed) > 0 {
		text += fmt.Sprintf("Buckets of the source that are not imported: %s.\n", printable(strings.Join(st.Missed, ", ")))
	}
	if away > 0 {
		text += fmt.Sprintf("The data of %s versions is still being copied. Clients can read it.\n", countText(away))
	}
	if all.Customer > 0 {
		text += fmt.Sprintf("The data of %s versions under SSE-C is still at the source: only clients have the keys. Each is copied when a client reads it.\n", countText(all.Customer))
	}
	switch {
	case all.Missing+all.Failed+all.Customer+away > 0 || settings.lost > 0 || st.All && len(st.Missed) > 0:
		return text + "Not everything has arrived.\n"
	case settings.targets+settings.quotas+len(st.Missed) > 0:
		return text + "Everything else has arrived.\n"
	case st.State != importer.Switched:
		return text + "Everything has arrived that was at the source when the comparison began. Lifecycle rules, quotas, notification and replication rules follow at the switch.\n"
	}
	return text + "Everything has arrived.\n"
}
