package audit

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// maxUnprotectedLine is the maximum encoded size of an unprotected line, excluding its trailer.
	// It keeps the whole line below 8 KiB. It is large enough for any object key, even if every
	// byte of the key must be escaped.
	maxUnprotectedLine = 8<<10 - 256
	// minValueBytes is the minimum length to which a value is truncated. Timestamps, IDs and error
	// codes are shorter, so they always stay intact.
	minValueBytes = 64

	// These HTTP status codes are used to decide whether a request may have changed something.
	statusRedirect       = 300 // the first status that is not a success
	statusClientGone     = 499 // the client disconnected before the response
	statusNotImplemented = 501
)

// isProtected reports whether the entry records a change, or a possible change, by the server or an
// authenticated client. Protected entries are evicted only to make space for other protected
// entries, because even a client without write permission can flood the log with unprotected ones.
func (e *Entry) isProtected() bool {
	if e.API == nil {
		return e.Event == EventStart && e.Clean != nil && !*e.Clean || e.Lost > e.LostUnprotected
	}
	if !e.Changes || e.NoEffect || e.User == "" {
		return false
	}
	if len(e.API.Objects) > 0 {
		return slices.ContainsFunc(e.API.Objects, Object.maybeDeleted)
	}
	status := e.API.StatusCode
	return status < statusRedirect || status >= statusClientGone && status != statusNotImplemented
}

// maybeDeleted reports whether the deletion succeeded or its outcome is unknown.
func (o Object) maybeDeleted() bool {
	return slices.Contains([]string{"", "InternalError", "SlowDown", "ServiceUnavailable", "ClientClosedRequest"}, o.Error)
}

// truncateEntry decodes the entry in line and shortens it until its encoding fits in limit bytes.
// The longest values are truncated first. The entry is processed as generic JSON, so that every
// field of Entry is handled.
func truncateEntry(line []byte, limit int) (*Entry, error) {
	var tree map[string]any
	dec := json.NewDecoder(bytes.NewReader(line))
	dec.UseNumber()
	if err := dec.Decode(&tree); err != nil {
		return nil, err
	}
	tree["truncated"] = true
	var text bytes.Buffer
	for size := limit / 2; size >= minValueBytes; size /= 2 {
		for name, v := range tree {
			tree[name] = truncateValue(v, size)
		}
		text.Reset()
		if err := encodeJSON(&text, tree); err != nil {
			return nil, err
		}
		if text.Len() <= limit-minValueBytes { // The timestamp is set again later, and may grow.
			break
		}
	}
	e := &Entry{}
	return e, json.Unmarshal(text.Bytes(), e)
}

// truncateValue shortens the strings and lists in a decoded JSON value to about size encoded bytes
// each.
func truncateValue(v any, size int) any {
	switch v := v.(type) {
	case string:
		return truncateString(v, size)
	case []any:
		used := 0
		for i := range v {
			v[i] = truncateValue(v[i], size)
			text, _ := json.Marshal(v[i]) // cannot fail: it was decoded from JSON
			if used += len(text) + 1; used > size && i > 0 {
				return v[:i]
			}
		}
	case map[string]any:
		// Only JSON objects that represent Go maps lose members. Structs are not affected, because
		// no struct in an Entry has more than maxMembers fields, and field names are too short to
		// be truncated.
		const maxMembers = 48
		for i, name := range slices.Sorted(maps.Keys(v)) {
			if i >= maxMembers || truncateString(name, size) != name {
				delete(v, name)
			} else {
				v[name] = truncateValue(v[name], size)
			}
		}
	}
	return v
}

// truncateString returns the longest prefix of s that needs at most size bytes in JSON.
func truncateString(s string, size int) string {
	for i, r := range s {
		switch {
		case r < ' ' || r == '\u2028' || r == '\u2029':
			size -= len(`\u0000`)
		case strings.ContainsRune(`"\`, r):
			size -= 2
		default:
			size -= utf8.RuneLen(r)
		}
		if size < 0 {
			return s[:i]
		}
	}
	return s
}
