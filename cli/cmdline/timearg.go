package cmdline

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/quantity"
)

// TimeArgHelp describes the syntax of ParseTimeArg for a command's help text.
const TimeArgHelp = `A time is a date, a date and time, or a duration such as 2h (two hours ago). You can paste the times
that the AWS CLI, mc, date and the SDKs print. A time without a zone is local time. For another zone,
add UTC, an offset such as -08:00, or a name such as Europe/Berlin. An abbreviation such as CET is
accepted only if it is the local zone.`

// Regular expressions for the parts of a time argument.
const (
	// clockPattern splits a time into date, hour, minute, second, fraction, AM or PM, and the rest.
	clockPattern = `(?i)^(.+?)(?:T|:|,? (?:at )?)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?(?: ?([AP]M)\b)?(.*)$`
	// trailingYearPattern matches a year that follows the time of day, as in the output of date(1).
	// The year may come before or after the zone.
	trailingYearPattern = `^(|.*?[^ ]) (\d{4})( .*|)$`
	// offsetPattern matches a UTC offset. It skips the zone name that Go, Java and JavaScript add.
	offsetPattern = `(?i)^(?:UTC|GMT)?([+-])(2[0-3]|[01]?\d)(?::?([0-5]\d))?(?: [A-Z]{3,5}| [+-]\d+| \(.*\)|\[.*\])?$`
	// basicISOPattern matches ISO 8601 without separators, as in the X-Amz-Date header.
	basicISOPattern = `(?i)^(\d{8}T\d\d)(\d\d)(\d\d)`
	// pythonPattern matches the repr of a datetime in UTC, as in a boto3 response.
	pythonPattern = `^datetime\.datetime\((\d+), (\d+), (\d+), (\d+), (\d+)(?:, (\d+))?(?:, (\d+))?, tzinfo=(?:tzutc\(\)|datetime\.timezone\.utc)\)$`
	// unixPattern matches a Unix time: seconds after "@", or ten digits with optional milliseconds.
	unixPattern = `^(?:@(\d{1,10})|(\d{10})(\d{3})?)$`
)

// dateLayouts lists the accepted formats for a date. Dates such as 01/02/2026 are omitted, because
// the order of day and month differs between countries.
var dateLayouts = []string{"2006-1-2", "2006/1/2", "2006.1.2", "20060102", "2.1.2006",
	"2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006", "2/Jan/2006"}

var errTimeSyntax = errors.New("invalid time; use a format such as 2026-12-24, 2026-12-24 18:00, 2026-12-24T18:00:00Z, yesterday, or 2d (two days ago)")

// ParseTimeArg parses an absolute or relative time from the command line, as described by
// TimeArgHelp. The zone of now is the local zone. Text that could mean more than one instant is
// rejected. time.Parse is not used for zones, because it reads unknown abbreviations as UTC.
func ParseTimeArg(arg string, now time.Time) (time.Time, error) {
	text := strings.Join(strings.Fields(strings.ReplaceAll(arg, "\u2212", "-")), " ")
	text = strings.Trim(text, `"', `) // copied from JSON
	text = trimEnclosing(text, "[", "]")
	switch strings.ToLower(text) {
	case "now":
		return now, nil
	case "today", "yesterday":
		y, m, d := now.Date()
		if strings.EqualFold(text, "yesterday") {
			d--
		}
		return startOfDay(time.Date(y, m, d, 0, 0, 0, 0, time.UTC), now.Location()), nil
	}
	if d, err := quantity.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	t, err := parseAbsoluteTime(text, now.Location())
	if err != nil {
		return time.Time{}, fmt.Errorf("invalid time %q: %w", arg, err)
	}
	return t, nil
}

func trimEnclosing(text, prefix, suffix string) string {
	if strings.HasPrefix(text, prefix) && strings.HasSuffix(text, suffix) {
		return text[len(prefix) : len(text)-len(suffix)]
	}
	return text
}

// submatches compiles pattern and returns the result of FindStringSubmatch on text.
func submatches(pattern, text string) []string {
	return regexp.MustCompile(pattern).FindStringSubmatch(text)
}

// digitsValue returns the value of a short string of digits, or 0 if the string is empty.
func digitsValue(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}

func parseAbsoluteTime(text string, local *time.Location) (time.Time, error) {
	if m := submatches(unixPattern, text); m != nil {
		seconds, err := strconv.ParseInt(m[1]+m[2], 10, 64)
		return time.Unix(seconds, int64(digitsValue(m[3]))*1e6).In(local), err
	}
	if m := submatches(pythonPattern, text); m != nil {
		text = fmt.Sprintf("%s-%s-%s %s:%02d:%02d.%06d UTC", m[1], m[2], m[3], m[4], digitsValue(m[5]), digitsValue(m[6]), digitsValue(m[7]))
	}
	text, _, _ = strings.Cut(text, " m=") // Go's monotonic clock reading
	m := submatches(clockPattern, regexp.MustCompile(basicISOPattern).ReplaceAllString(text, "$1:$2:$3"))
	if m == nil {
		day, err := parseDate(text)
		return startOfDay(day, local), err
	}
	date, zone := m[1], m[7]
	if year := submatches(trailingYearPattern, zone); year != nil {
		date, zone = date+" "+year[2], year[1]+year[3]
	}
	day, err := parseDate(date)
	if err != nil {
		return time.Time{}, err
	}
	hour, minute, second, half := digitsValue(m[2]), digitsValue(m[3]), digitsValue(m[4]), strings.ToUpper(m[6])
	if hour > 23 || minute > 59 || second > 59 || half != "" && (hour == 0 || hour > 12) {
		return time.Time{}, errTimeSyntax
	}
	switch half {
	case "AM":
		hour %= 12
	case "PM":
		hour = hour%12 + 12
	}
	wall := time.Date(day.Year(), day.Month(), day.Day(), hour, minute, second, digitsValue((m[5] + "000000000")[:9]), time.UTC)
	return applyZone(wall, trimEnclosing(strings.TrimSpace(zone), "(", ")"), local)
}

// parseDate returns midnight UTC on the given date, which may start with the day of the week.
func parseDate(text string) (time.Time, error) {
	weekday := ""
	if m := submatches(`(?i)^(mon|tue|wed|thu|fri|sat|sun)[a-z]*,? (.*)$`, text); m != nil {
		weekday, text = m[1], m[2]
	}
	for _, layout := range dateLayouts {
		day, err := time.Parse(layout, strings.ReplaceAll(text, ", ", " "))
		if err != nil {
			continue
		}
		if weekday != "" && !strings.EqualFold(weekday, day.Format("Mon")) {
			return time.Time{}, fmt.Errorf("%s is a %s", day.Format(time.DateOnly), day.Weekday())
		}
		return day, nil
	}
	if submatches(`^\d\d?[/-]\d\d?[/-]\d+$`, text) != nil {
		return time.Time{}, errors.New("ambiguous order of day and month; use the format YYYY-MM-DD")
	}
	return time.Time{}, errTimeSyntax
}

// applyZone interprets the date and time of wall in the named zone. The location of wall must be
// UTC. An empty zone means local time.
func applyZone(wall time.Time, zone string, local *time.Location) (time.Time, error) {
	if m := submatches(offsetPattern, zone); m != nil {
		offset := digitsValue(m[2])*3600 + digitsValue(m[3])*60
		if m[1] == "-" {
			offset = -offset
		}
		return withOffset(wall, offset), nil
	}
	switch {
	case submatches(`(?i)^(Z|UTC?|GMT|Z\[(UTC|GMT)\])$`, zone) != nil:
		return wall, nil
	case submatches(`^[A-Za-z]{2,5}$`, zone) != nil:
		// Abbreviations are not unique: CST is used in Chicago, Havana and Shanghai.
		named := slices.DeleteFunc(matchingInstants(wall, local), func(t time.Time) bool { return !strings.EqualFold(t.Format("MST"), zone) })
		if len(named) != 1 {
			return time.Time{}, fmt.Errorf("zone %q is ambiguous; use UTC, an offset such as -08:00, or a name such as Europe/Berlin", zone)
		}
		return named[0], nil
	case submatches(`^[A-Za-z]+/[\w/+-]+$`, zone) != nil:
		var err error
		if local, err = time.LoadLocation(zone); err != nil {
			return time.Time{}, fmt.Errorf("unknown time zone %s; use UTC or an offset such as -08:00", zone)
		}
	case zone != "":
		return time.Time{}, errTimeSyntax
	}
	switch all := matchingInstants(wall, local); len(all) {
	case 0:
		return time.Time{}, errors.New("invalid local time: skipped by a daylight saving time transition")
	case 1:
		return all[0], nil
	default:
		return time.Time{}, fmt.Errorf("ambiguous local time at a daylight saving time transition; add the UTC offset %s or %s",
			all[0].Format("-07:00"), all[1].Format("-07:00"))
	}
}

// withOffset interprets the date and time of wall in a fixed zone, offset seconds east of UTC.
func withOffset(wall time.Time, offset int) time.Time {
	return wall.Add(-time.Duration(offset) * time.Second).In(time.FixedZone("", offset))
}

// matchingInstants returns the instants whose local time in zone equals wall, earliest first.
// Around a daylight saving time transition, there can be zero or two such instants.
func matchingInstants(wall time.Time, zone *time.Location) (all []time.Time) {
	for _, days := range []int{-1, 1} {
		_, offset := wall.AddDate(0, 0, days).In(zone).Zone()
		t := withOffset(wall, offset).In(zone)
		if _, actual := t.Zone(); actual == offset && !slices.ContainsFunc(all, t.Equal) {
			all = append(all, t)
		}
	}
	return all
}

// startOfDay returns the first instant of a calendar day in zone. The day argument specifies the
// date as midnight UTC.
func startOfDay(day time.Time, zone *time.Location) time.Time {
	if all := matchingInstants(day, zone); len(all) > 0 {
		return all[0]
	}
	_, offset := day.AddDate(0, 0, -1).In(zone).Zone() // the clocks were set forward at midnight
	return withOffset(day, offset).In(zone)
}
