package cmdline

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func loadZone(t testing.TB, name string) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

func TestParseTimeArgAcceptsPrintedFormats(t *testing.T) {
	now := time.Date(2026, 12, 27, 0, 0, 0, 0, loadZone(t, "Europe/Berlin"))
	want := time.Date(2026, 10, 8, 16, 5, 0, 0, time.UTC)
	for _, c := range []struct{ source, text string }{
		{"holdfast admin", "2026-10-08 16:05 UTC"},
		{"mc ls", "[2026-10-08 18:05:00 CEST]"},
		{"mc --rewind", "2026.10.08T18:05"},
		{"aws s3 ls", "2026-10-08 18:05:00"},
		{"aws s3api", `"2026-10-08T16:05:00+00:00",`},
		{"S3 listing", "2026-10-08T16:05:00.000Z"},
		{"x-amz-date", "20261008T160500Z"},
		{"Last-Modified", "Thu, 08 Oct 2026 16:05:00 GMT"},
		{"access log", "[08/Oct/2026:16:05:00 +0000]"},
		{"AWS console", "October 8, 2026, 18:05:00 (UTC+02:00)"},
		{"date", "Thu Oct  8 18:05:00 CEST 2026"},
		{"date, en_US", "Thu Oct  8 04:05:00 PM UTC 2026"},
		{"date, en_US", "Thu 08 Oct 2026 06:05:00\u202fPM CEST"},
		{"date, en_GB", "THU  8 OCT 16:05:00 GMT 2026"},
		{"date, unnamed zone", "Thu Oct  8 21:50:00 +0545 2026"},
		{"date -R", "Thu, 08 Oct 2026 09:05:00 -0700"},
		{"date -Ins", "2026-10-08T18:05:00,000000000+02:00"},
		{"date +%s", "1791475500"},
		{"date -d", "@1791475500"},
		{"Date.now", "1791475500000"},
		{"git log", "Thu Oct 8 19:05:00 2026 +0300"},
		{"systemd", "Thu 2026-10-08 18:05:00 CEST"},
		{"Python str", "2026-10-08 16:05:00+00:00"},
		{"boto3", "datetime.datetime(2026, 10, 8, 16, 5, tzinfo=tzutc())"},
		{"Go", "2026-10-08 09:05:00 -0700 PDT m=+0.000012"},
		{"Go log", "2026/10/08 18:05:00"},
		{"Java", "2026-10-08T12:05-04:00[America/New_York]"},
		{"JavaScript", "Thu Oct 08 2026 09:05:00 GMT-0700 (Pacific Daylight Time)"},
		{"person", "2026-10-08 12:05 America/New_York"},
		{"person", "2026-10-08 17:05:00 GMT+1"},
		{"person", "2026-10-08 13:05 \u221203:00"},
	} {
		if got, err := ParseTimeArg(c.text, now); err != nil || !got.Equal(want) {
			t.Errorf("%s: %q = %s, %v; want %s", c.source, c.text, got.UTC(), err, want)
		}
	}
}

func TestParseTimeArgRejectsAmbiguousTimes(t *testing.T) {
	for _, c := range []struct{ local, text, want string }{
		{"UTC", "2026-12-24 18:00:00 CET", `zone "CET" is ambiguous`},
		{"UTC", "Thu Dec 24 18:00:00 PST 2026", `zone "PST" is ambiguous`},
		{"Europe/Berlin", "2026-12-24 18:00:00 EST", `zone "EST" is ambiguous`},
		{"Europe/Berlin", "2026-07-01 18:00:00 CET", `zone "CET" is ambiguous`},
		{"Europe/Berlin", "2026-10-25 02:30", "ambiguous local time"},
		{"Europe/Berlin", "2026-03-29 02:30", "invalid local time"},
		{"UTC", "2026-11-01 01:30 America/New_York", "ambiguous local time"},
		{"UTC", "2026-12-24 18:00 Europe/Nowhere", "unknown time zone"},
		{"UTC", "12/01/2026 18:00", "day and month"},
		{"UTC", "Fri, 24 Dec 2026 18:00:00 GMT", "is a Thursday"},
		{"UTC", "2026-12-24 13:00 PM", "invalid time"},
		{"UTC", "2026-12-24 18:60", "invalid time"},
		{"UTC", "2026-12-24 18:00 +2500", "invalid time"},
		{"UTC", "2026-02-30 18:00", "invalid time"},
		{"UTC", "Dec 24 18:00:00", "invalid time"},
	} {
		now := time.Date(2026, 12, 27, 0, 0, 0, 0, loadZone(t, c.local))
		if got, err := ParseTimeArg(c.text, now); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q in %s = %s, %v; want an error with %q", c.text, c.local, got, err, c.want)
		}
	}
}

func TestParseTimeArgStartsDayWithoutMidnight(t *testing.T) {
	now := time.Date(2026, 9, 6, 12, 0, 0, 0, loadZone(t, "America/Santiago"))
	for _, text := range []string{"2026-09-06", "today"} {
		if got, err := ParseTimeArg(text, now); err != nil || got.Format(time.RFC3339) != "2026-09-06T01:00:00-03:00" {
			t.Errorf("%q = %s, %v", text, got, err)
		}
	}
}

// TestParseTimeArgNeverMisreads prints a time in one zone and parses it in another. The result must
// be the same instant, or an error if the text has no offset.
func TestParseTimeArgNeverMisreads(t *testing.T) {
	var zones []*time.Location
	for _, name := range []string{"UTC", "Europe/Berlin", "Europe/London", "America/Los_Angeles", "America/Santiago", "America/St_Johns", "Asia/Kathmandu", "Australia/Lord_Howe", "Pacific/Kiritimati"} {
		zones = append(zones, loadZone(t, name))
	}
	layouts := []string{time.RFC3339, time.RFC1123Z, time.RFC1123, time.UnixDate, time.RubyDate, time.DateTime, time.ANSIC,
		"2006-01-02 15:04:05 -0700 MST", "[2006-01-02 15:04:05 MST]", "Mon 02 Jan 2006 03:04:05 PM MST", "20060102T150405Z0700"}
	rapid.Check(t, func(t *rapid.T) {
		local, printed := rapid.SampledFrom(zones).Draw(t, "local"), rapid.SampledFrom(zones).Draw(t, "printed")
		want := time.Unix(rapid.Int64Range(1e9, 21e8).Draw(t, "time"), 0).In(printed)
		if change, _ := want.ZoneBounds(); change.Year() > 2000 && rapid.Bool().Draw(t, "near a clock change") {
			want = change.Add(time.Duration(rapid.IntRange(-7200, 7200).Draw(t, "distance")) * time.Second)
		}
		for _, layout := range layouts {
			hasOffset, hasName := strings.Contains(layout, "07"), strings.Contains(layout, "MST")
			if !hasOffset && !hasName && local != printed {
				continue
			}
			text := want.Format(layout)
			got, err := ParseTimeArg(text, time.Unix(0, 0).In(local))
			if err == nil && !got.Equal(want) || err != nil && (hasOffset || hasName && local == printed) {
				t.Fatalf("%q in %s = %s, %v", text, local, got, err)
			}
		}
	})
}
