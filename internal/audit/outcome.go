package audit

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// ParseStatus returns the value of Filter.Status for an HTTP status such as 403, or a class of
// statuses such as 5xx.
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

// WasIgnored reports whether found comes from a release that cannot filter by status or request
// ID, and therefore returned other lines.
func (f *Filter) WasIgnored(found *SearchResult) bool {
	if f.Status == "" && f.RequestID == "" {
		return false
	}
	for _, line := range found.Lines {
		var e Entry
		if json.Unmarshal(line, &e) == nil && !f.matchesOutcome(&e) {
			return true
		}
	}
	return false
}
