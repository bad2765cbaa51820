package keycmd

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"holdfast/bucket/customerkey"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/exchange/client"
)

// accountKeyUsage is the result of "holdfast key usage --all-buckets". Its verdict includes the
// blockers of all buckets.
type accountKeyUsage struct {
	Buckets []bucketKeyUsage `json:"buckets"`
	keyVerdict
}

type bucketKeyUsage struct {
	Bucket string `json:"bucket"`
	*KeyUsageReport
}

// reportAllBuckets implements --all-buckets. header holds the key in file, or is nil without --file.
func (s *keySession) reportAllBuckets(ctx context.Context, header http.Header, file string) error {
	result := &accountKeyUsage{Buckets: []bucketKeyUsage{}}
	names, err := s.listAllBuckets(ctx, &result.Blockers)
	if err != nil {
		return err
	}
	for _, name := range names {
		scan := s.at(name, "").checkBucket
		if header == nil {
			scan = s.at(name, "").collectKeyUsage
		}
		switch report, err := scan(ctx, header); {
		case client.IsCode(err, "AccessDenied", "NoSuchBucket"):
			result.Blockers.add("unchecked", "Cannot check %v", err)
		case err != nil:
			return err
		default:
			result.Buckets = append(result.Buckets, bucketKeyUsage{name, report})
		}
	}
	if header != nil {
		result.mergeVerdicts()
	}
	if err := s.printAllBuckets(result, header != nil, display.Printable(file)); err != nil {
		return err
	}
	if header == nil && len(result.Blockers) > 0 {
		return cmdline.ExitIncomplete
	}
	return result.exitStatus()
}

// listAllBuckets returns the buckets of the caller's account. It adds a blocker if the list may be
// incomplete.
func (s *keySession) listAllBuckets(ctx context.Context, blockers *keyFindings) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, keyRequestTimeout)
	defer cancel()
	res, err := s.store.Do(ctx, http.MethodGet, "", "", url.Values{}, http.Header{customerkey.HeaderUnlisted: {"?"}}, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot list the buckets: %w", s.explainUntrusted(err))
	}
	defer res.Body.Close()
	var list struct {
		Names []string `xml:"Buckets>Bucket>Name"`
		Next  string   `xml:"ContinuationToken"`
	}
	if err := xml.NewDecoder(io.LimitReader(res.Body, client.MaxDocumentSize)).Decode(&list); err != nil {
		return nil, fmt.Errorf("invalid list of buckets from %s: %w", s.store.Address(), err)
	}
	switch unlisted := res.Header.Get(customerkey.HeaderUnlisted); {
	case unlisted == customerkey.UnlistedDenied:
		blockers.add("unlisted", "Some buckets may be hidden from you. Run the command as a user with the permission s3:ListAllMyBuckets.")
	case unlisted == customerkey.UnlistedImporting:
		blockers.add("import", "An unfinished import can still add buckets. Wait until \"holdfast admin import switch\" has completed.")
	case unlisted == customerkey.UnlistedMinIO:
		blockers.add(findingMinIOFiles, minIOFilesMessage)
	case unlisted != customerkey.UnlistedNone, list.Next != "":
		blockers.add("upgrade", "The server cannot confirm that its list of buckets is complete. Holdfast 0.5.0 or later is required.")
	}
	return list.Names, nil
}

// usesSSEC reports whether the bucket has registered keys, or SSE-C versions or uploads.
func (r *KeyUsageReport) usesSSEC() bool { return len(r.Keys) > 0 || !r.Unknown.isZero() }

// mergeVerdicts derives the account's verdict from the verdicts of its buckets.
//
// A bucket that does not use SSE-C may still accept the key, like any bucket that is created later.
// The file is suspect only if no bucket has registered its key.
func (a *accountKeyUsage) mergeVerdicts() {
	registered, idle := false, 0
	for _, b := range a.Buckets {
		registered = registered || b.File.Name != ""
		if !b.usesSSEC() && b.File.CanWrite {
			idle++
		}
		b.File.Blockers = slices.DeleteFunc(b.File.Blockers, func(f keyFinding) bool {
			return f.Code == findingWrongFile || f.Code == findingWritable && !b.usesSSEC()
		})
		for _, f := range b.File.Blockers {
			if f.Code != findingMinIOFiles || !slices.Contains(a.Blockers, f) {
				a.Blockers.add(f.Code, "s3://%s: %s", b.Bucket, f.Message)
			}
		}
		for _, f := range b.File.Warnings {
			if f.Code != findingUnregistered && !slices.Contains(a.Warnings, f) {
				a.Warnings = append(a.Warnings, f)
			}
		}
	}
	if !registered {
		a.Blockers.add(findingWrongFile, "The file matches no registered key of any bucket, so it may be the wrong file. If it is correct, register and retire it in the buckets that used it.")
	}
	if idle > 0 {
		a.Warnings.add("not-registered", "The key is not retired in %s without SSE-C objects or registered keys. Make sure that no client still has it.", display.Plural(idle, "bucket"))
	}
}

func (s *keySession) printAllBuckets(a *accountKeyUsage, withKey bool, file string) error {
	if s.json {
		return s.printJSON(a)
	}
	t := display.NewTable("BUCKET", "KEY", "STATE", ">VERSIONS", ">SIZE", ">UPLOADS")
	for _, b := range a.Buckets {
		for _, row := range b.rows() {
			t.AddRow(display.Printable(b.Bucket), row.Name, row.State, display.Count(row.Versions), display.Bytes(row.Bytes), display.Count(row.Uploads))
		}
	}
	t.Print(s.out)
	switch {
	case !withKey:
		fmt.Fprintln(s.out, "Before you destroy a key, check it with: holdfast key usage --all-buckets --file FILE")
	case len(a.Blockers) > 0:
		fmt.Fprintf(s.out, "Keep this key: %s may still be needed.\n", file)
	default:
		fmt.Fprintf(s.out, "%s opens nothing in the %s of your account. Other accounts and sites were not checked.\n", file, display.Plural(len(a.Buckets), "bucket"))
	}
	s.printVerdict(&a.keyVerdict)
	return nil
}
