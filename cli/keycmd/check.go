package keycmd

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"holdfast/bucket/customerkey"
	"holdfast/bucket/replication"
	"holdfast/cli/display"
	"holdfast/exchange/client"
)

// keyFinding is a blocker or a warning from the check before a key is destroyed.
type keyFinding struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

type keyFindings []keyFinding

func (f *keyFindings) add(code, format string, args ...any) {
	*f = append(*f, keyFinding{code, fmt.Sprintf(format, args...)})
}

// keyVerdict is the result of the check. The key may be destroyed if there are no blockers.
type keyVerdict struct {
	Blockers keyFindings `json:"blockers,omitempty"`
	Warnings keyFindings `json:"warnings,omitempty"`
}

// Codes of findings that --all-buckets evaluates across buckets.
const (
	findingUnregistered = "unregistered"
	findingWritable     = "writable"
	findingWrongFile    = "wrong-file"
	findingMinIOFiles   = "minio-files"
)

const minIOFilesMessage = "MinIO's files still hold the objects that were deleted since the takeover, and still open with the keys from before any rotation. " +
	`To delete the files, run "holdfast admin import purge minio".`

// rotationTally summarizes the rotated versions of a bucket.
type rotationTally struct {
	pending, failed int64
	failedExample   string
}

func (t *rotationTally) add(u *customerkey.Use) {
	switch u.RotationStatus {
	case replication.Pending:
		t.pending++
	case replication.Failed:
		t.failed++
		t.failedExample = u.Key + ", version " + u.VersionID
	}
}

// checkKey scans the session's location, and determines whether the bucket may still need the key in
// header. A key is destroyed for all of its objects, so the verdict covers the whole bucket even if
// the counts cover only a prefix.
func (s *keySession) checkKey(ctx context.Context, header http.Header) (*KeyUsageReport, error) {
	if s.prefix == "" {
		return s.checkBucket(ctx, header)
	}
	report, err := s.collectKeyUsage(ctx, header)
	if err != nil {
		return nil, err
	}
	switch whole, err := s.at(s.bucket, "").checkBucket(ctx, header); {
	case client.IsCode(err, "AccessDenied"):
		report.File.Blockers.add("prefix", "Objects outside the prefix may need the key. Run the check as a user who can list the whole bucket.")
	case err != nil:
		return nil, err
	default:
		report.File.keyVerdict = whole.File.keyVerdict
	}
	return report, nil
}

// checkBucket scans the bucket between two checkpoints; see customerkey.Checkpoint.
func (s *keySession) checkBucket(ctx context.Context, header http.Header) (*KeyUsageReport, error) {
	c := bucketCheck{location: s.location(), otherSites: s.otherSites}
	query := url.Values{"customer-key-uploads": {""}, "checkpoint": {""}, "prefix": {""}, "max-keys": {"1"}}
	err := s.call(ctx, http.MethodGet, query, header, &c.before)
	if err == nil {
		c.report, err = s.collectKeyUsage(ctx, header)
	}
	// While the bucket itself needs the key, so would any new backup.
	if err == nil && c.before.Checkpoint != nil && c.report.File.Opens.isZero() && c.report.File.Untested.isZero() {
		c.Blockers, err = s.checkBackups(ctx, header, c.before.Checkpoint)
	}
	if err == nil {
		err = s.call(ctx, http.MethodGet, query, header, &c.after)
	}
	if err != nil {
		return nil, err
	}
	c.checkContent()
	c.checkRegistry()
	c.checkCheckpoints()
	c.report.File.keyVerdict = c.keyVerdict
	return c.report, nil
}

// otherSites holds the user's statements about checks on other sites, which the server cannot verify.
type otherSites struct{ replicasChecked, sourcesChecked bool }

// bucketCheck derives the verdict for one bucket from a scan.
type bucketCheck struct {
	location string
	otherSites
	before, after customerkey.UsagePage
	report        *KeyUsageReport
	keyVerdict
}

// checkContent reports the versions and uploads that need the key, or whose replicas may need it.
func (c *bucketCheck) checkContent() {
	file, rotations := c.report.File, &c.report.rotations
	if n := file.Opens.Versions; n > 0 {
		c.Blockers.add("versions", "The key opens %s in %s. Run \"holdfast key rotate\". A locked version needs the key until its lock ends.", display.Plural(n, "version"), c.location)
	}
	if n := file.Opens.Uploads; n > 0 {
		c.Blockers.add("uploads", "The key opens %s, which \"holdfast key rotate\" lists. Abort each upload, or wait for it to complete.", display.Plural(n, "incomplete upload"))
	}
	if !file.Untested.isZero() {
		c.Blockers.add("untested", "The key could not be tried on %s, which are corrupt or have not been imported yet. \"holdfast key rotate\" lists them. Read each version with its key, or delete it.", file.Untested)
	}
	if rotations.pending > 0 {
		c.Blockers.add("replication-pending",
			"Replication is PENDING for %s, whose replicas may still have this key. Wait until replication has caught up. If a destination no longer exists, remove its rules.", display.Plural(rotations.pending, "rotated version"))
	}
	if rotations.failed > 0 {
		problem := fmt.Sprintf("The rotation of %s (such as %s) has not reached every replica.", display.Plural(rotations.failed, "version"), rotations.failedExample)
		if c.replicasChecked {
			c.Warnings.add("replication-failed", "%s", problem)
		} else {
			c.Blockers.add("replication-failed", "%s Fix the error in \"holdfast admin replication status --count\", make sure that a rule covers the replicas, and save the rules again. "+
				"If the destination no longer exists, or its own check passes now or only asks for checks on other sites, pass --replicas-checked.", problem)
		}
	}
	if c.before.MinIOFiles || c.after.MinIOFiles {
		c.Blockers.add(findingMinIOFiles, minIOFilesMessage)
	} else if c.before.Importing || c.after.Importing {
		c.Blockers.add("import", "An unfinished import can still add versions that need the key. Wait until \"holdfast admin import switch\" has completed.")
	}
}

// checkRegistry reports whether the bucket still accepts the key, and whether the file may be wrong.
func (c *bucketCheck) checkRegistry() {
	name, registry := c.before.KeyName, &c.before.Registry
	if name == "" {
		c.Warnings.add(findingUnregistered, "The file matches no registered key of %s, so it may be the wrong file.", c.location)
	}
	isRetiredInUse := func(k namedKeyUsage) bool { return k.State == "retired" && !k.isZero() }
	switch writable := registry.CheckWrite(name) == nil; {
	case writable && name == "":
		c.Blockers.add(findingWritable, "Clients can still write with this key. If the file is correct, run \"holdfast key register\" and \"holdfast key retire\" for it.")
	case writable:
		c.Blockers.add(findingWritable, "Clients can still write with this key. Run: holdfast key retire %s --name %s", c.location, name)
	case name == "" && c.report.File.Opens.isZero() && (!c.report.Unknown.isZero() || slices.ContainsFunc(c.report.Keys, isRetiredInUse)):
		c.Blockers.add(findingWrongFile, "Another retired or unknown key is still in use, and may be the key that you meant. If the file is correct, run \"holdfast key register\" and \"holdfast key retire\" for it.")
	}
}

// checkCheckpoints reports the ways in which the scan may have missed a write.
func (c *bucketCheck) checkCheckpoints() {
	before, after := c.before.Checkpoint, c.after.Checkpoint
	if before == nil || after == nil || !before.Fenced {
		c.Blockers.add("upgrade", "The cluster cannot rule out writes in progress until its upgrade to 0.5.0 or later is finished. See \"holdfast admin upgrade status\".")
	}
	if before == nil || after == nil {
		return
	}
	if before.Revision != after.Revision {
		c.Blockers.add("changed", "The bucket's keys or settings changed during the check. Run the check again.")
	}
	switch {
	case !before.ReceivesReplicas && !after.ReceivesReplicas:
	case !c.before.Registry.Enforced:
		c.Blockers.add("replicas", "Another site can send replicas with this key under a different name, or without a name. Register that site's active keys here under the same names, and run: holdfast key enforce %s", c.location)
	case !c.sourcesChecked:
		c.Blockers.add("sources", "Another site can still send replicas with this key, under a name that belongs to an active key here. "+
			"First run this check on every site that replicates to %s. Once it passes there, or only asks for checks on other sites, run it again here with --sources-checked.", c.location)
	}
}

// printVerdict prints the findings as a list.
func (s *keySession) printVerdict(v *keyVerdict) {
	for _, f := range v.Blockers {
		fmt.Fprintf(s.out, "  - %s\n", display.Printable(f.Message))
	}
	for _, f := range v.Warnings {
		fmt.Fprintf(s.out, "Warning: %s\n", display.Printable(f.Message))
	}
}

// exitStatus returns exitKeyInUse if there are blockers.
func (v *keyVerdict) exitStatus() error {
	if len(v.Blockers) > 0 {
		return exitKeyInUse
	}
	return nil
}
