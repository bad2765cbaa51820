package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"
)

const (
	// MaxFound bounds the lines of one answer, and maxFoundBytes their bytes, but for the first: nodes send them to each other.
	MaxFound      = 1000
	maxFoundBytes = 2 << 20
)

// Filter says which lines are sought. Empty fields match all.
type Filter struct {
	Bucket string `json:"bucket,omitempty"`
	// Key is how the key begins, or all of it with Whole.
	Key   string `json:"key,omitempty"`
	Whole bool   `json:"whole,omitempty"`
	// User is an ARN, a name as Entry.Caller returns it, role/NAME, an OpenID Connect subject, or an
	// access key. A key also matches its creation, its sessions, and failed attempts to use it.
	User string `json:"user,omitempty"`
	// Operation in any letter case.
	Operation string    `json:"operation,omitempty"`
	Since     time.Time `json:"since,omitzero"`
	Until     time.Time `json:"until,omitzero"`
	// Changes leaves out what only read.
	Changes bool `json:"changes,omitempty"`
	// Limit is the most lines, the newest of those that match. At most MaxFound.
	Limit int `json:"limit"`
}

// Found is an answer.
type Found struct {
	// Lines are the newest first.
	Lines []json.RawMessage `json:"lines"`
	// More: there are older lines that match.
	More bool `json:"more"`
	// Begins is the time of the oldest line that there is.
	Begins time.Time `json:"begins"`
}

// Search reads the files of this node, from the newest back.
func (l *Log) Search(f Filter) (Found, error) {
	found := Found{Lines: []json.RawMessage{}}
	if l == nil {
		return found, nil
	}
	l.flush()
	if f.Limit <= 0 || f.Limit > MaxFound {
		f.Limit = MaxFound
	}
	all, err := files(l.cfg.Dir)
	if err != nil {
		return found, err
	}
	hints, room := f.hints(), maxFoundBytes
	for i, file := range slices.Backward(all) {
		var here []json.RawMessage
		first := true
		err := lines(file, func(line []byte) bool {
			if first {
				w, _ := parse(line) // a damaged line matches nothing
				found.Begins, first = w.Time, false
			}
			for _, h := range hints {
				if !bytes.Contains(line, h) {
					return true
				}
			}
			if w, err := parse(line); err == nil && f.match(&w.Entry) {
				if here = append(here, slices.Clone(line)); len(here) > 2*f.Limit+1 { // the newest come last
					here = slices.Delete(here, 0, len(here)-f.Limit-1)
				}
			}
			return true
		})
		if errors.Is(err, fs.ErrNotExist) { // it was the oldest, and is deleted now
			break
		}
		if err != nil {
			return found, err
		}
		for _, line := range slices.Backward(here) {
			if room -= len(line); len(found.Lines) == f.Limit || room < 0 && len(found.Lines) > 0 {
				found.More = true
				break
			}
			found.Lines = append(found.Lines, line)
		}
		if found.More || !f.Since.IsZero() && found.Begins.Before(f.Since) {
			if i > 0 {
				found.Begins = begins(all[0])
			}
			break
		}
	}
	return found, nil
}

func begins(file string) (t time.Time) {
	_ = lines(file, func(line []byte) bool { // it may have been deleted meanwhile
		w, _ := parse(line)
		t = w.Time
		return false
	})
	return t
}

// hints are pieces of text that each line that matches has. They spare the parsing of all others.
func (f *Filter) hints() (all [][]byte) {
	for _, text := range []string{f.Bucket, f.Key, path.Base(f.User)} {
		if text == "" || text == "." || text == "/" {
			continue
		}
		var b bytes.Buffer
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false)
		if enc.Encode(text) == nil {
			all = append(all, bytes.Trim(bytes.TrimSpace(b.Bytes()), `"`))
		}
	}
	return all
}

func (f *Filter) match(e *Entry) bool {
	if e.API == nil || !f.Since.IsZero() && e.Time.Before(f.Since) || !f.Until.IsZero() && e.Time.After(f.Until) {
		return false
	}
	if f.Operation != "" && !strings.EqualFold(e.API.Name, f.Operation) || f.Changes && !e.Changes {
		return false
	}
	return (f.User == "" || e.involves(f.User)) && (f.matchTarget(e.API) || f.matchSource(e.API))
}

// matchTarget reports whether the request was addressed to the filter's bucket and key.
func (f *Filter) matchTarget(api *API) bool {
	if f.Bucket != "" && api.Bucket != f.Bucket {
		return false
	}
	return f.Key == "" || f.matchKey(api.Object) || slices.ContainsFunc(api.Objects, func(o Object) bool { return f.matchKey(o.Name) })
}

// matchSource reports whether the request was a copy from the filter's bucket and key. It checks
// the operation because release 0.3.0 recorded a source for any request that named one.
func (f *Filter) matchSource(api *API) bool {
	if api.Source == nil || api.Name != "CopyObject" && api.Name != "UploadPartCopy" {
		return false
	}
	return (f.Bucket == "" || api.Source.Bucket == f.Bucket) && (f.Key == "" || f.matchKey(api.Source.Object))
}

func (f *Filter) matchKey(key string) bool {
	if f.Whole {
		return key == f.Key
	}
	return strings.HasPrefix(key, f.Key)
}
