package audit

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// ParseStatus validates and normalizes a value for Filter.Status. It accepts an HTTP status code
// such as 403, or a status class such as 5xx.
func ParseStatus(text string) (string, error) {
	s := strings.ToLower(strings.TrimSpace(text))
	if len(s) != 3 || s[0] < '1' || s[0] > '5' || s[1:] != "xx" && strings.Trim(s, "0123456789") != "" {
		return "", fmt.Errorf("status must be a number such as 403 or a class such as 5xx, got %.20q", text)
	}
	return s, nil
}

// matchesOutcome reports whether the entry matches the filter's status and request ID.
func (f *Filter) matchesOutcome(e *Entry) bool {
	return (f.RequestID == "" || e.RequestID == f.RequestID) &&
		(f.Status == "" || e.API != nil && strings.HasPrefix(strconv.Itoa(e.API.StatusCode), strings.TrimSuffix(f.Status, "xx")))
}

// WasIgnoredIn reports whether result contains a line that does not match the filter's status or
// request ID. This happens if the result comes from a release that does not support these fields.
func (f *Filter) WasIgnoredIn(result *SearchResult) bool {
	if f.Status == "" && f.RequestID == "" {
		return false
	}
	for _, line := range result.Lines {
		var e Entry
		if json.Unmarshal(line, &e) == nil && !f.matchesOutcome(&e) {
			return true
		}
	}
	return false
}
