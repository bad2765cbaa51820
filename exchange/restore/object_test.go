package restore

import (
	"testing"
	"time"

	"holdfast/bucket/lifecycle"
	"holdfast/exchange/client"
)

func TestChooseAction(t *testing.T) {
	to := time.Unix(1000, 0)
	// v returns a version written the given number of seconds after the restore time.
	v := func(id, etag string, after float64) client.Version {
		return client.Version{ID: id, ETag: etag, Marker: etag == "", Modified: to.Add(time.Duration(after * float64(time.Second)))}
	}
	for name, c := range map[string]struct {
		versions []client.Version
		then     string // ID of the expected version
		what     action
		expires  time.Duration
	}{
		"nothing happened":             {[]client.Version{v("b", "2", -1), v("a", "1", -2)}, "b", actionNone, 0},
		"in the same second":           {[]client.Version{v("b", "2", 0.9), v("a", "1", -2)}, "b", actionNone, 0},
		"overwritten":                  {[]client.Version{v("c", "3", 2), v("b", "2", 1), v("a", "1", 0)}, "a", actionCopy, 0},
		"overwritten with the same":    {[]client.Version{v("c", "1", 2), v("b", "2", 1), v("a", "1", 0)}, "a", actionCompare, 0},
		"deleted":                      {[]client.Version{v("b", "", 1), v("a", "1", 0)}, "a", actionCopy, 0},
		"deleted before":               {[]client.Version{v("b", "", 0), v("a", "1", -1)}, "b", actionNone, 0},
		"deleted before, and new":      {[]client.Version{v("c", "3", 1), v("b", "", 0), v("a", "1", -1)}, "b", actionDelete, 0},
		"deleted before, and again":    {[]client.Version{v("d", "", 2), v("c", "3", 1), v("b", "", 0)}, "b", actionNone, 0},
		"new":                          {[]client.Version{v("a", "1", 1)}, "", actionDelete, 0},
		"new, and gone":                {[]client.Version{v("b", "", 2), v("a", "1", 1)}, "", actionNone, 0},
		"from before versioning":       {[]client.Version{v("b", "2", 1), v("null", "1", 0)}, "null", actionCopy, 0},
		"versioning came later":        {[]client.Version{v("b", "2", 2), v("null", "1", 1)}, "", actionSkipUnversioned, 0},
		"versioning was off meanwhile": {[]client.Version{v("c", "3", 2), v("null", "2", 1), v("a", "1", 0)}, "a", actionSkipUnversioned, 0},
		"its version may be gone":      {[]client.Version{v("a", "1", 1)}, "", actionSkipExpired, 24 * time.Hour},
		"deleted, and then for good":   {[]client.Version{v("b", "", 1)}, "", actionSkipExpired, 24 * time.Hour},
		"its version cannot be gone":   {[]client.Version{v("a", "1", 1)}, "", actionDelete, 72 * time.Hour},
	} {
		r := &restorer{cfg: Config{RestoreTime: to, Now: func() time.Time { return to.Add(48 * time.Hour) }}}
		if c.expires > 0 {
			r.expiryRules = []lifecycle.Rule{{NoncurrentDays: int64(c.expires / (24 * time.Hour))}}
		}
		at, what := r.chooseAction(c.versions)
		id := ""
		if at >= 0 {
			id = c.versions[at].ID
		}
		if id != c.then || what != c.what {
			t.Errorf("%s: version %q, action %d; want %q, %d", name, id, what, c.then, c.what)
		}
	}
}

// TestFilteredLifecycleRuleIsDetected covers rules with a tag or size filter, which can delete the
// wanted version while keeping an earlier one.
func TestFilteredLifecycleRuleIsDetected(t *testing.T) {
	now := time.Unix(100*24*3600, 0)
	versions := []client.Version{{ID: "b", Modified: now.Add(-50 * 24 * time.Hour)}, {ID: "a", Modified: now.Add(-90 * 24 * time.Hour)}}
	for filter, older := range map[string]bool{
		"<Prefix>logs/</Prefix>": false, "<Tag><Key>k</Key><Value>v</Value></Tag>": true, "<And><Prefix/><ObjectSizeGreaterThan>9</ObjectSizeGreaterThan></And>": true,
	} {
		for days, gone := range map[string]bool{"30": true, "60": false} {
			r := &restorer{cfg: Config{Now: func() time.Time { return now }}}
			rule := "<Rule><Status>Enabled</Status><Filter>" + filter + "</Filter><NoncurrentVersionExpiration><NoncurrentDays>" + days + "</NoncurrentDays></NoncurrentVersionExpiration></Rule>"
			if err := r.parseLifecycleRules([]byte("<LifecycleConfiguration>" + rule + "</LifecycleConfiguration>")); err != nil || len(r.expiryRules) == 0 {
				t.Fatalf("%s: %v", filter, err)
			}
			if got := r.mayHaveExpiredVersion(versions, 1); got != (older && gone) {
				t.Errorf("%s after %s days: %v", filter, days, got)
			}
			if r.mayHaveExpiredVersion(versions, 0) {
				t.Errorf("%s: reported a gap after the newest version", filter)
			}
		}
	}
}
