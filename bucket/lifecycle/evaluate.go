package lifecycle

import (
	"math"
	"net/url"
	"slices"
	"time"

	"holdfast/bucket/tagging"
)

// Day is the normal length of a day in lifecycle rules. Tests may evaluate rules with a different
// day length, in which case due times are not rounded to midnight.
const Day = 24 * time.Hour

// Version holds the attributes of an object version that lifecycle rules depend on.
type Version struct {
	Key          string
	Size         int64 // bytes
	Tags         tagging.Set
	DeleteMarker bool
	Modified     time.Time

	Current     bool
	OnlyVersion bool // the key has no other version

	NoncurrentSince time.Time // creation time of the next newer version; unused if Current
	NewerNoncurrent int64     // number of newer noncurrent versions; unused if Current
}

// Action is an operation that a lifecycle rule triggers.
type Action uint8

// Lifecycle actions.
const (
	NoAction         Action = iota
	Expire                  // delete the current version, like a Delete without a version ID
	RemoveMarker            // remove an expired delete marker by version ID
	RemoveNoncurrent        // permanently remove a noncurrent version
	AbortUpload
)

// Decision describes the action with the earliest due time for a version or upload. It includes
// that time and the rule that triggers the action. Action is NoAction if no rule applies.
type Decision struct {
	Action Action
	Due    time.Time // UTC
	RuleID string
}

// IsDue reports whether d has an action whose due time has been reached.
func (d Decision) IsDue(now time.Time) bool { return d.Action != NoAction && !now.Before(d.Due) }

// keepEarliest stores the given action in d if it is due earlier than d's current action, or if d
// has no action yet. If both are due at the same time, d is unchanged.
func (d *Decision) keepEarliest(a Action, due time.Time, rule *Rule) {
	if d.Action == NoAction || due.Before(d.Due) {
		*d = Decision{a, due, rule.ID}
	}
}

// Evaluate returns the action that is due first for a version. It takes time linear in the number
// of rules.
func (c *Config) Evaluate(v *Version, dayLength time.Duration) Decision {
	var d Decision
	for i := range c.Rules {
		r := &c.Rules[i]
		// Delete markers have no size, so they never match a filter with a size limit.
		if !r.Enabled || !r.Filter.Matches(v.Key, v.Size, v.Tags) || v.DeleteMarker && r.Filter.HasSizeLimit() {
			continue
		}
		switch {
		case !v.Current:
			if r.NoncurrentDays > 0 && v.NewerNoncurrent >= r.NewerNoncurrent {
				d.keepEarliest(RemoveNoncurrent, dueTime(v.NoncurrentSince, r.NoncurrentDays, dayLength), r)
			}
		case v.DeleteMarker && v.OnlyVersion:
			if r.Markers == MarkersRemove {
				d.keepEarliest(RemoveMarker, v.Modified.UTC(), r)
			}
			r.applyExpiration(&d, RemoveMarker, v.Modified, dayLength)
		case !v.DeleteMarker:
			r.applyExpiration(&d, Expire, v.Modified, dayLength)
		}
	}
	return d
}

func (r *Rule) applyExpiration(d *Decision, a Action, modified time.Time, dayLength time.Duration) {
	if r.ExpireDays > 0 {
		d.keepEarliest(a, dueTime(modified, r.ExpireDays, dayLength), r)
	}
	if !r.ExpireDate.IsZero() {
		d.keepEarliest(a, r.ExpireDate, r)
	}
}

// EvaluateUpload determines when to abort a multipart upload, given its key and start time.
func (c *Config) EvaluateUpload(key string, initiated time.Time, dayLength time.Duration) Decision {
	var d Decision
	for i := range c.Rules {
		if r := &c.Rules[i]; r.Enabled && r.AbortDays > 0 && r.Filter.MatchesKey(key) {
			d.keepEarliest(AbortUpload, dueTime(initiated, r.AbortDays, dayLength), r)
		}
	}
	return d
}

// HasActiveRules reports whether any enabled rule can trigger an action. A bucket without such a
// rule does not need to be scanned.
func (c *Config) HasActiveRules() bool {
	return slices.ContainsFunc(c.Rules, func(r Rule) bool {
		return r.Enabled && (r.ExpireDays > 0 || !r.ExpireDate.IsZero() || r.Markers == MarkersRemove || r.NoncurrentDays > 0 || r.AbortDays > 0)
	})
}

// dueTime returns the time that is the given number of days after t. If dayLength equals Day, the
// result is rounded up to midnight UTC.
func dueTime(t time.Time, days int64, dayLength time.Duration) time.Time {
	t = t.UTC()
	if dayLength <= 0 || days > math.MaxInt64/int64(dayLength) { // invalid day length, or the duration would overflow
		return time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
	}
	due := t.Add(time.Duration(days) * dayLength)
	if midnight := due.Truncate(Day); dayLength == Day && midnight.Before(due) {
		return midnight.Add(Day)
	}
	return due
}

const httpDate = "Mon, 02 Jan 2006 15:04:05 GMT"

// ExpirationHeader returns the x-amz-expiration header for a current version, or "" if no rule
// applies. It always uses 24-hour days, even if rules are executed with a different day length.
func (c *Config) ExpirationHeader(v *Version) string {
	if v.DeleteMarker || !v.Current {
		return ""
	}
	d := c.Evaluate(v, Day)
	if d.Action == NoAction {
		return ""
	}
	return `expiry-date="` + d.Due.Format(httpDate) + `", rule-id="` + url.QueryEscape(d.RuleID) + `"`
}

// AbortHeaders returns the x-amz-abort-date and x-amz-abort-rule-id headers for an upload, or empty
// strings if no rule applies. It always uses 24-hour days.
func (c *Config) AbortHeaders(key string, initiated time.Time) (date, ruleID string) {
	d := c.EvaluateUpload(key, initiated, Day)
	if d.Action == NoAction {
		return "", ""
	}
	return d.Due.Format(httpDate), url.QueryEscape(d.RuleID)
}
