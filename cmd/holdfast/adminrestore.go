package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/exchange/client"
	"holdfast/exchange/restore"
)

// restoreFlags holds the flags of "bucket restore".
type restoreFlags struct {
	to, prefix      string
	keys            []string
	dryRun, keepNew bool
	parallel        int
}

func (f *adminFlags) newBucketRestore() *cobra.Command {
	q := &restoreFlags{}
	cmd := &cobra.Command{
		Use:   "restore BUCKET --to TIME",
		Short: "Bring the objects of a bucket back to how they were at a time",
		Long: `Undoes what was overwritten, deleted or added after a time, for example by ransomware or a wrong script. The bucket must have had
versioning enabled.

No data is deleted or moved. An object that changed gets a new version with its earlier content. An object that did not exist gets a
delete marker, unless you use --keep-new. Locks stay as they are, and each change is in the audit log. To undo a restoration, restore
to a time before it.

A version that was deleted for good, by a person or a lifecycle rule, cannot come back. An object of which no version of that time is
left counts as new, unless a lifecycle rule may have deleted that version: then it stays. New versions get the tags of the old ones, but
not their ACL or locks. Tags that were changed without a new version stay as they are.

Deleted objects under SSE-C whose key you do not give, and those of more than 2048 parts, cannot be copied. They come back because their
delete markers are removed for good, so a later restoration does not delete them again. The command names the first 100 of them.

TIME is a date, a date with a time of day, or a duration: 2h is two hours ago. The whole second counts. The time of a version is when its
upload began.

If the command is interrupted, run it again. The exit status is 1 if some objects could not be restored.`,
		Example: `  holdfast admin bucket restore photos --to "2026-12-20 18:00" --dry-run
  holdfast admin bucket restore photos --to "2026-12-20 18:00"
  holdfast admin bucket restore photos --prefix 2026/ --to 2h --keep-new`,
		Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			return s.restore(ctx, args[0], q, time.Now())
		}),
	}
	flags := cmd.Flags()
	flags.StringVar(&q.to, "to", "", "`time` to go back to (required)")
	flags.StringVar(&q.prefix, "prefix", "", "`prefix` of the keys to restore, such as a folder")
	boolVar(flags, &q.dryRun, "dry-run", false, "show what would change, and change nothing")
	boolVar(flags, &q.keepNew, "keep-new", false, "keep objects that did not exist at that time")
	flags.StringSliceVar(&q.keys, "sse-c-key", nil, "`file` with an SSE-C key, for objects under SSE-C: 32 bytes, their base64, or the output of holdfast key new; mode 0600; repeatable")
	flags.IntVar(&q.parallel, "parallel", 16, "`number` of objects to restore at the same time")
	return cmd
}

func (s *session) restore(ctx context.Context, bucket string, q *restoreFlags, now time.Time) error {
	if q.to == "" {
		return errors.New("--to is required: the time to go back to, such as --to 2026-12-20")
	}
	to, err := moment(q.to, now)
	switch {
	case err != nil:
		return fmt.Errorf("--to: %w", err)
	case to.After(now):
		return fmt.Errorf("--to %s is in the future", to.Format(time.DateTime))
	case q.parallel < 1:
		return errors.New("--parallel is at least 1")
	}
	if err := s.existed(ctx, bucket, to); err != nil {
		return err
	}
	cfg := restore.Config{Bucket: bucket, Prefix: q.prefix, To: to, KeepNew: q.keepNew, DryRun: q.dryRun, Parallel: q.parallel, Now: time.Now}
	for _, path := range q.keys {
		key, err := loadCustomerKey(path)
		if err != nil {
			return fmt.Errorf("--sse-c-key: %w", err)
		}
		defer key.Zero()
		cfg.Customer = append(cfg.Customer, key)
	}
	roots, err := s.roots()
	if err != nil {
		return err
	}
	for _, u := range s.client.endpoints {
		c, err := client.NewWithRoots(u.String(), roots, s.region, s.client.credentials, q.parallel)
		if err != nil {
			return err
		}
		defer c.Close()
		cfg.Nodes = append(cfg.Nodes, c)
	}
	shown := &restoreProgress{screen: s.out, quiet: s.json, began: now, last: now}
	cfg.Progress = shown.looked
	if shown.total, err = restore.Count(ctx, cfg); err != nil {
		return err
	}
	shown.began, cfg.Progress = time.Now(), shown.changed
	report, err := restore.Run(ctx, cfg)
	shown.end()
	if err != nil {
		return err
	}
	if err := s.printRestored(&report, bucket+"/"+q.prefix, to, q.dryRun); err != nil {
		return err
	}
	if report.Failed > 0 {
		return exitPartly
	}
	return nil
}

// checkBucketExistedAt returns an error if the bucket was created after the given time. Restoring
// to such a time would treat every object as new and delete it.
func (s *session) existed(ctx context.Context, bucket string, to time.Time) error {
	var page admin.BucketPage
	if err := s.client.look(ctx, "buckets", url.Values{"prefix": {bucket}}, &page); err != nil {
		return err
	}
	for _, b := range page.Buckets { // An exact match sorts first, so one page is enough.
		if b.Name == bucket && to.Before(b.Created.Truncate(time.Second)) {
			return fmt.Errorf("--to %s: the bucket was created later, at %s", to.Local().Format(time.DateTime), b.Created.Local().Format(time.DateTime))
		}
	}
	return nil
}

// restoreProgress displays the progress of a restore. It is not safe for concurrent use.
type restoreProgress struct {
	screen      *screen
	quiet       bool
	began, last time.Time
	total       int64
}

func (p *restoreProgress) show(text func() string) {
	every := lineEvery
	if p.screen.terminal {
		every = 200 * time.Millisecond
	}
	if p.quiet || time.Since(p.last) < every {
		return
	}
	p.last = time.Now()
	if p.screen.terminal {
		p.screen.replaceLine(text())
	} else {
		fmt.Fprintln(p.screen, text())
	}
}

func (p *restoreProgress) looked(r restore.Report) {
	p.show(func() string { return "Looked at " + plural(r.Objects, "object") })
}

func (p *restoreProgress) changed(r restore.Report) {
	p.show(func() string {
		left := time.Duration(float64(time.Since(p.began)) * float64(max(0, p.total-r.Objects)) / float64(r.Objects))
		return fmt.Sprintf("%s of %s, about %s left", countText(r.Objects), plural(p.total, "object"), timeText(left))
	})
}

func (p *restoreProgress) end() {
	if !p.quiet && p.screen.terminal {
		p.screen.replaceLine("")
	}
}

func (s *session) printRestored(r *restore.Report, where string, to time.Time, dryRun bool) error {
	if s.json {
		return s.printJSON(r)
	}
	where = printable(strings.TrimSuffix(where, "/"))
	head := "%s has its content from %s again, as far as those versions still exist.\n"
	switch {
	case dryRun:
		head = "This would bring %s back to %s:\n"
	case r.Kept > 0 && r.Failed == 0:
		head = "%s has its content from %s again, as far as those versions still exist. New objects were kept.\n"
	case r.Failed > 0:
		head = "%s does not have all of its content from %s again.\n"
	}
	if _, err := fmt.Fprintf(s.out, head, where, to.Local().Format(time.DateTime)); err != nil {
		return err
	}
	t := newTable("", ">OBJECTS", "")
	t.add("restored", countText(r.Restored), "they have their earlier content again, "+bytesText(r.Bytes))
	t.add("deleted", countText(r.Deleted), "no version of that time is left; the others stay below a delete marker")
	if r.Kept > 0 {
		t.add("kept", countText(r.Kept), "no version of that time is left")
	}
	t.add("unchanged", countText(r.Unchanged), "")
	if r.Failed > 0 {
		t.add("failed", countText(r.Failed), "")
	}
	if err := t.write(s.out); err != nil {
		return err
	}
	if r.Restored > 0 && !dryRun {
		if _, err := fmt.Fprintln(s.out, "Restored objects have no retention, legal hold or ACL of their own. Tags that were changed without a new version stay."); err != nil {
			return err
		}
	}
	list(io.Writer(s.out), "Not restored:", namedObjects(r.Problems, r.Failed))
	list(io.Writer(s.out), "Good to know:", namedObjects(r.Notes, r.Noted))
	return nil
}

// formatObjectProblems returns one line per problem. If total is larger than len(problems), a final
// line gives the number of omitted objects.
func namedObjects(first []restore.Problem, all int64) (lines []string) {
	for _, p := range first {
		lines = append(lines, printable(p.Key+": "+p.Reason))
	}
	if more := all - int64(len(first)); more > 0 {
		lines = append(lines, "and "+plural(more, "other object"))
	}
	return lines
}
