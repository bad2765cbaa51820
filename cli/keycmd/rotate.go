package keycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"holdfast/bucket/customerkey"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/local"
	"holdfast/exchange/client"
	"holdfast/seal"
)

// maxRotationProblems limits the length of the two lists in a rotation report: rejected versions
// and incomplete uploads.
const maxRotationProblems = 100

// MaxRotationPasses limits the passes over a bucket in which clients keep writing with the old key.
// The last pass only reports the remaining versions.
const MaxRotationPasses = 4

// RotationReport is the result of "holdfast key rotate" and "holdfast key label".
type RotationReport struct {
	Rotated     int64 `json:"rotated"`
	AlreadyDone int64 `json:"alreadyDone"`
	OtherKey    int64 `json:"otherKey"`
	Refused     int64 `json:"refused"`
	NotSSEC     int64 `json:"notSSEC"`
	// UploadCount is the number of incomplete uploads that use or may use the old key.
	UploadCount int64             `json:"uploadCount"`
	Uploads     []rotationProblem `json:"uploads"`
	Problems    []rotationProblem `json:"problems"` // refused versions
	Finished    bool              `json:"finished"` // every version was checked
	// MinIOFiles is set if the old key still opens the copies in MinIO's files.
	MinIOFiles bool `json:"minioFiles,omitempty"`
}

type rotationProblem struct {
	Key       string `json:"key"`
	VersionID string `json:"versionId,omitempty"`
	UploadID  string `json:"uploadId,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

func newKeyRotateCmd() *cobra.Command {
	var oldFile, newFile string
	cmd := &cobra.Command{
		Use:   "rotate s3://BUCKET[/PREFIX] --old FILE --new FILE",
		Short: "Change the SSE-C key of all versions in a bucket",
		Long: `Changes the key of every version that the old key opens, including noncurrent versions. No data is
moved, and version IDs, ETags and timestamps stay the same. Replicas follow in the background.

Save the new key safely first: afterward, only that key opens the versions. Switch your clients to
it before you start, and keep the old key until "holdfast key usage --file" exits with status 0.

Versions under retention or legal hold are refused. Incomplete multipart uploads that use the old key
are listed: complete or abort them, and run the command again.

If the command is interrupted, run it again. The exit status is 1 if the old key may still open
something, or if neither key opens any of the SSE-C versions.

It requires the permissions s3:UpdateObjectEncryption, s3:ListBucketVersions and
s3:ListBucketMultipartUploads.

` + local.KeyFileHelp,
		Example: `  holdfast key rotate s3://vault --old my.key --new new.key
  holdfast key rotate s3://vault/2026/ --old my.key --new new.key`,
	}
	cmdline.PathVar(cmd.Flags(), &oldFile, "old", "", "`file` with the current key (required)")
	cmdline.PathVar(cmd.Flags(), &newFile, "new", "", "`file` with the new key (required)")
	return withKeySession(cmd, func(ctx context.Context, s *keySession) error {
		oldKey, err := s.loadKey("old", oldFile)
		if err != nil {
			return err
		}
		newKey, err := s.loadKey("new", newFile)
		if err != nil {
			return err
		}
		if oldKey.Equal(newKey) {
			return errors.New("--old and --new contain the same key")
		}
		return s.rotate(ctx, oldKey, newKey)
	})
}

func newKeyLabelCmd() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "label s3://BUCKET[/PREFIX] --file FILE",
		Short: "Record a key's name on versions that were written before it was registered",
		Long: `Records the registered name of a key on every version that the key opens, so that "holdfast key usage"
and the console can show it. It requires the same permissions as "holdfast key rotate".

` + local.KeyFileHelp,
		Example: "  holdfast key label s3://vault --file my.key",
	}
	cmdline.PathVar(cmd.Flags(), &file, "file", "", "`file` with a registered key (required)")
	return withKeySession(cmd, func(ctx context.Context, s *keySession) error {
		key, err := s.loadKey("file", file)
		if err != nil {
			return err
		}
		return s.rotate(ctx, key, key)
	})
}

// rotation holds the state of one key rotation of the versions in a bucket.
type rotation struct {
	*keySession
	header    http.Header
	labelOnly bool // the old and the new key are the same
	progress  *display.ThrottledProgress
	pass      int  // starts at 1
	importing bool // an import can add versions at any time

	mu     sync.Mutex
	report RotationReport
	repeat bool // the current pass has rotated a version, or found that it was replaced
}

func (s *keySession) rotate(ctx context.Context, oldKey, newKey *seal.CustomerKey) error {
	header, err := keyHeaders(newKey, oldKey)
	if err != nil {
		return err
	}
	r := &rotation{keySession: s, header: header, labelOnly: oldKey == newKey, progress: s.newProgress()}
	err = r.run(ctx)
	r.progress.Finish()
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err != nil && r.report.numChecked() == 0 {
		return err
	}
	r.report.Finished = err == nil
	if printErr := r.printReport(); printErr != nil {
		return printErr
	}
	switch report := &r.report; {
	case err != nil:
		return fmt.Errorf("%w; run the command again to continue", err)
	case r.importing:
		return errors.New("an unfinished import can add versions with the old key; run the command again after \"holdfast admin import switch\"")
	case report.Refused > 0, report.UploadCount > 0:
		return cmdline.ExitIncomplete
	case report.OtherKey > 0 && report.Rotated+report.AlreadyDone == 0:
		return errors.New("the key does not match any SSE-C object version; check that the key file is correct")
	case report.OtherKey > 0 && report.Rotated == 0 && !r.labelOnly && !s.json:
		fmt.Fprintln(s.out, "Nothing was rotated, and some versions have another key. If you did not expect that, check --old.")
	}
	return nil
}

// run repeats passes until a pass finds nothing that it can rotate. Successful requests do not prove
// that the rotation is complete, because clients can replace or add versions during a pass.
func (r *rotation) run(ctx context.Context) error {
	for r.pass = 1; ; r.pass++ {
		r.repeat, r.report.Refused, r.report.UploadCount = false, 0, 0
		r.report.Uploads, r.report.Problems = []rotationProblem{}, []rotationProblem{}
		if err := r.runPass(ctx); err != nil || !r.repeat {
			return err
		}
	}
}

// runPass lists the versions and rotates their keys concurrently. The first request is always a
// listing that only Holdfast supports, because another store could mistake a rotation request for an
// empty upload.
func (r *rotation) runPass(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(KeyConcurrency)
	err := r.scan(ctx, r.header, func(page *customerkey.UsagePage) error {
		if r.labelOnly && page.KeyName == "" {
			return errors.New("the key is not registered; run \"holdfast key register\" first")
		}
		if err := page.Registry.CheckWrite(page.KeyName); err != nil && r.labelOnly {
			return fmt.Errorf("cannot label versions with this key: %w", err)
		} else if err != nil {
			return fmt.Errorf("cannot rotate to this key: %w", err)
		}
		for i := range page.Uses {
			if u := &page.Uses[i]; ctx.Err() == nil && r.needsRotation(u, page.KeyName) {
				group.Go(func() error { return r.rotateVersion(ctx, u) })
			}
		}
		r.importing = r.importing || page.Importing
		if r.pass == 1 {
			r.record(func(report *RotationReport) {
				report.NotSSEC += int64(page.Skipped)
				report.MinIOFiles = report.MinIOFiles || page.MinIOFiles
			})
		}
		return ctx.Err()
	})
	return cmp.Or(group.Wait(), err)
}

// needsRotation reports whether u is a version whose key must be rotated. If not, it records u in
// the report.
func (r *rotation) needsRotation(u *customerkey.Use, newName string) bool {
	pending := u.OpensWithSourceKey && (!r.labelOnly || u.KeyName != newName || u.Claimed)
	if pending && u.UploadID == "" && r.pass < MaxRotationPasses {
		return true
	}
	r.record(func(report *RotationReport) {
		switch {
		case u.UploadID != "":
			if (pending || u.Untested != "") && !r.labelOnly {
				report.UploadCount++
				report.Uploads = appendProblem(report.Uploads, u, u.Untested)
			}
		case u.Untested != "":
			report.addRefusal(u, u.Untested)
		case pending:
			report.addRefusal(u, "it still has the old key; if clients keep writing with that key, retire it")
		case r.pass > 1: // counted in the first pass
		case u.OpensWithKey:
			report.AlreadyDone++
		default:
			report.OtherKey++
		}
	})
	return false
}

// rotateVersion rotates one version. It returns an error only if the rotation cannot continue.
func (r *rotation) rotateVersion(ctx context.Context, u *customerkey.Use) error {
	_, err := r.send(ctx, http.MethodPut, u.Key, url.Values{"encryption": {""}, "versionId": {u.VersionID}}, r.header)
	var response *client.Error
	switch {
	case err == nil:
		r.record(func(report *RotationReport) { report.Rotated, r.repeat = report.Rotated+1, true })
	case client.IsCode(err, "NoSuchKey", "NoSuchVersion", "MethodNotAllowed"):
		// The version was deleted or replaced since it was listed. The next pass determines which.
		r.record(func(*RotationReport) { r.repeat = true })
	case client.IsCode(err, "AccessDenied", "InvalidRequest", "OperationAborted", "ConditionalRequestConflict") && errors.As(err, &response):
		r.record(func(report *RotationReport) { report.addRefusal(u, response.Message) })
	default:
		return fmt.Errorf("%s: %w", display.Printable(u.Key), err)
	}
	return nil
}

// record updates the report and the progress display.
func (r *rotation) record(update func(*RotationReport)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	update(&r.report)
	r.progress.Show(func() string {
		rate := int64(float64(r.report.Rotated) / time.Since(r.progress.Start).Seconds())
		return fmt.Sprintf("Checked %s: %s %s (%s per second), %s refused", display.Plural(r.report.numChecked(), "version"),
			display.Count(r.report.Rotated), r.verb(), display.Count(rate), display.Count(r.report.Refused))
	})
}

func (r *rotation) verb() string {
	if r.labelOnly {
		return "labeled"
	}
	return "rotated"
}

func (r *RotationReport) numChecked() int64 {
	return r.Rotated + r.AlreadyDone + r.OtherKey + r.Refused + r.NotSSEC
}

func (r *RotationReport) addRefusal(u *customerkey.Use, reason string) {
	r.Refused++
	r.Problems = appendProblem(r.Problems, u, reason)
}

func appendProblem(list []rotationProblem, u *customerkey.Use, reason string) []rotationProblem {
	if len(list) == maxRotationProblems {
		return list
	}
	return append(list, rotationProblem{Key: u.Key, VersionID: u.VersionID, UploadID: u.UploadID, Reason: reason})
}

func (r *rotation) printReport() error {
	report := &r.report
	if r.json {
		return r.printJSON(report)
	}
	t := display.NewTable("", ">VERSIONS")
	t.AddRow(r.verb(), display.Count(report.Rotated))
	t.AddRow("already done", display.Count(report.AlreadyDone))
	t.AddRow("under another key", display.Count(report.OtherKey))
	t.AddRow("refused", display.Count(report.Refused))
	if report.NotSSEC > 0 {
		t.AddRow("not SSE-C", display.Count(report.NotSSEC))
	}
	t.Print(r.out)
	display.PrintList(r.out, "Refused:", formatRotationProblems(report.Problems, report.Refused, "other version"))
	display.PrintList(r.out, "Incomplete uploads that use the old key (complete or abort them, and run the command again):",
		formatRotationProblems(report.Uploads, report.UploadCount, "other upload"))
	if report.MinIOFiles && !r.labelOnly {
		fmt.Fprintln(r.out, "Warning:", minIOFilesMessage)
	}
	return nil
}

func formatRotationProblems(problems []rotationProblem, total int64, noun string) (lines []string) {
	for _, p := range problems {
		line := p.Key + ", version " + p.VersionID
		if p.UploadID != "" {
			line = p.Key + ", upload " + p.UploadID
		}
		if p.Reason != "" {
			line += ": " + p.Reason
		}
		lines = append(lines, display.Printable(line))
	}
	if more := total - int64(len(problems)); more > 0 {
		lines = append(lines, "and "+display.Plural(more, noun))
	}
	return lines
}
