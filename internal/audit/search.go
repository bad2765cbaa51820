package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/internal/redact"
)

const (
	// MaxResults and maxResultBytes limit the number of lines and bytes in a search result, because
	// results are sent between nodes. The first matching line is returned even if it exceeds the
	// byte limit.
	MaxResults     = 1000
	maxResultBytes = 2 << 20
)

// Filter selects the lines that Search returns. Empty fields match everything.
type Filter struct {
	Bucket string `json:"bucket,omitempty"`
	// Key is a key prefix, or the exact key if Whole is set.
	Key   string `json:"key,omitempty"`
	Whole bool   `json:"whole,omitempty"`
	// User selects lines by caller. It can be an ARN, a name returned by Entry.Caller, role/NAME,
	// an OpenID Connect subject, or an access key. An access key also matches the request that
	// created the key, sessions derived from the key, and failed attempts to use it.
	User string `json:"user,omitempty"`
	// Operation is matched case-insensitively.
	Operation string    `json:"operation,omitempty"`
	Since     time.Time `json:"since,omitzero"`
	Until     time.Time `json:"until,omitzero"`
	// Status is an HTTP status code or class, as returned by ParseStatus. Releases before 0.4.0
	// ignore both Status and RequestID.
	Status    string `json:"status,omitempty"`
	RequestID string `json:"request_id,omitempty"`
	// Changes, if set, excludes read-only requests.
	Changes bool `json:"changes,omitempty"`
	// Limit is the maximum number of lines, up to MaxResults. The newest matches are returned.
	Limit int `json:"limit"`
}

// SearchResult is the result of Search.
type SearchResult struct {
	// Lines holds the matching lines, newest first.
	Lines []json.RawMessage `json:"lines"`
	// More is set if there are older matches.
	More bool `json:"more"`
	// Begins is the time of the oldest line in the main log. The log is complete from then on.
	Begins time.Time `json:"begins"`
	// ChangesBegin is the start of the period for which the log and its archive contain every
	// change. Release 0.3.0 does not set this field.
	ChangesBegin time.Time `json:"changes_begin,omitzero"`
}

// Search returns the lines that match f. It reads this node's files from newest to oldest, and then
// the archives.
func (l *Log) Search(f Filter) (SearchResult, error) {
	f.Key = redact.Text(f.Key) // Stored keys are redacted in the same way.
	s := searcher{filter: f, substrings: f.requiredSubstrings(), bytesLeft: maxResultBytes, found: SearchResult{Lines: []json.RawMessage{}}}
	if l == nil {
		return s.found, nil
	}
	l.flush()
	if f.Limit <= 0 || f.Limit > MaxResults {
		s.filter.Limit = MaxResults
	}
	done, err := s.searchDir(l.cfg.Dir)
	if err == nil && !done {
		// List the archives last, so that they include the lines of any file deleted during the
		// search.
		err = s.searchArchives(filepath.Join(l.cfg.Dir, ArchiveDir), filepath.Join(l.cfg.Dir, SessionDir))
	}
	recent, archived := l.oldestLines()
	s.found.Begins, s.found.ChangesBegin = recent.Time, archived.Time
	return s.found, err
}

// searcher holds the state of one search.
type searcher struct {
	filter     Filter
	substrings [][]byte
	bytesLeft  int // remaining size budget of the result
	found      SearchResult
	// oldest is the oldest line of the main log that the search has covered so far. It is always
	// the first line of a file.
	oldest storedLine
}

// add appends a line to the result. It returns false if the result is full.
func (s *searcher) add(line []byte) bool {
	if s.bytesLeft -= len(line); len(s.found.Lines) == s.filter.Limit || s.bytesLeft < 0 && len(s.found.Lines) > 0 {
		s.found.More = true
		return false
	}
	s.found.Lines = append(s.found.Lines, line)
	return true
}

// searchArchives searches several archives and adds the matches to the result, newest first. The
// matches must be merged, because the archives cover overlapping periods.
func (s *searcher) searchArchives(dirs ...string) error {
	type match struct {
		line []byte
		time time.Time
		seq  uint64
		// cut marks the last match read from an archive whose results were truncated. The merged
		// result must end with this match.
		cut bool
	}
	var matches []match
	for _, dir := range dirs {
		one := searcher{filter: s.filter, substrings: s.substrings, bytesLeft: maxResultBytes, oldest: s.oldest}
		if _, err := one.searchDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for i, line := range one.found.Lines {
			w, _ := parseLine(line) // cannot fail: searchFile has already parsed the line
			matches = append(matches, match{line, w.Time, w.Seq, one.found.More && i == len(one.found.Lines)-1})
		}
	}
	slices.SortFunc(matches, func(a, b match) int { return cmp.Or(b.time.Compare(a.time), cmp.Compare(b.seq, a.seq)) })
	for _, m := range matches {
		if !s.add(m.line) || m.cut {
			s.found.More = true
			break
		}
	}
	return nil
}

// searchDir searches the files in dir, and reports whether the search is complete.
func (s *searcher) searchDir(dir string) (done bool, err error) {
	all, err := listLogFiles(dir)
	if err != nil {
		return false, err
	}
	for _, file := range slices.Backward(all) {
		first, matches, err := s.searchFile(file)
		if errors.Is(err, fs.ErrNotExist) { // The oldest file was deleted concurrently.
			break
		}
		if err != nil {
			return false, err
		}
		for _, line := range slices.Backward(matches) {
			if !s.add(line) {
				return true, nil
			}
		}
		if first.Seq == 0 { // empty or corrupt
			continue
		}
		if first.Time.Before(s.filter.Since) {
			return true, nil
		}
		if !isArchived(&first) {
			s.oldest = first
		}
	}
	return false, nil
}

// searchFile returns the first line of a file and the newest lines that match the filter. The
// matches are in the order in which they appear in the file.
func (s *searcher) searchFile(file string) (first storedLine, matches []json.RawMessage, err error) {
	limit, started := s.filter.Limit, false
	err = scanLines(file, func(line []byte) bool {
		if !started {
			first, _ = parseLine(line) // a corrupt line matches nothing
			started = true
		}
		for _, h := range s.substrings {
			if !bytes.Contains(line, h) {
				return true
			}
		}
		w, err := parseLine(line)
		switch {
		case err != nil || !s.filter.match(&w.Entry):
		case w.Original == nil:
			matches = append(matches, slices.Clone(line))
		// Add an archived line only if it is older than the part of the main log that was searched.
		// Newer lines have already been found in the main log.
		case s.oldest.Seq == 0 || w.Original.Seq < s.oldest.Seq || w.Time.Before(s.oldest.Time):
			matches = append(matches, restoreOriginalLine(line))
		}
		if len(matches) > 2*limit+1 {
			matches = slices.Delete(matches, 0, len(matches)-limit-1)
		}
		return true
	})
	return first, matches, err
}

// requiredSubstrings returns the strings that a line must contain to match the filter. A line that
// lacks any of them can be skipped without being parsed.
func (f *Filter) requiredSubstrings() (substrings [][]byte) {
	for _, text := range []string{f.Bucket, f.Key, f.RequestID, path.Base(f.User)} {
		if text == "" || text == "." || text == "/" {
			continue
		}
		var b bytes.Buffer
		if encodeJSON(&b, text) == nil {
			substrings = append(substrings, bytes.Trim(bytes.TrimSpace(b.Bytes()), `"`))
		}
	}
	return substrings
}

func (f *Filter) match(e *Entry) bool {
	if e.API == nil || !f.Since.IsZero() && e.Time.Before(f.Since) || !f.Until.IsZero() && e.Time.After(f.Until) {
		return false
	}
	if f.Operation != "" && !strings.EqualFold(e.API.Name, f.Operation) || f.Changes && !e.Changes || !f.matchesOutcome(e) {
		return false
	}
	return (f.User == "" || e.MatchesUser(f.User)) && (f.matchesTarget(e.API) || f.matchesSource(e.API))
}

// matchesTarget reports whether the request was addressed to the filter's bucket and key.
func (f *Filter) matchesTarget(api *API) bool {
	if f.Bucket != "" && api.Bucket != f.Bucket {
		return false
	}
	return f.Key == "" || f.matchesKey(api.Object) || slices.ContainsFunc(api.Objects, func(o Object) bool { return f.matchesKey(o.Name) })
}

// matchesSource reports whether the request was a copy from the filter's bucket and key. The
// operation must be checked too, because release 0.3.0 also recorded a source for other requests if
// they specified one.
func (f *Filter) matchesSource(api *API) bool {
	if api.Source == nil || api.Name != "CopyObject" && api.Name != "UploadPartCopy" {
		return false
	}
	return (f.Bucket == "" || api.Source.Bucket == f.Bucket) && (f.Key == "" || f.matchesKey(api.Source.Object))
}

func (f *Filter) matchesKey(key string) bool {
	if f.Whole {
		return key == f.Key
	}
	return strings.HasPrefix(key, f.Key)
}
