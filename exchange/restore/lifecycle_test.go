package restore

import (
	"testing"
	"time"

	"holdfast/exchange/client"
)

func TestLifecycleRuleAppliesOnlyToItsPrefix(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Unix(0, 0).Add(100 * day)
	for filter, tagged := range map[string]bool{
		"<Prefix>logs/</Prefix>": false, "<Filter><Prefix>logs/</Prefix></Filter>": false,
		"<Filter><And><Prefix>logs/</Prefix><Tag><Key>k</Key><Value>v</Value></Tag></And></Filter>": true,
	} {
		r := &restorer{cfg: Config{RestoreTime: now.Add(-60 * day), Now: func() time.Time { return now }}}
		rule := "<Rule><Status>Enabled</Status>" + filter + "<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration></Rule>"
		if err := r.parseLifecycleRules([]byte("<LifecycleConfiguration>" + rule + "</LifecycleConfiguration>")); err != nil {
			t.Fatal(err)
		}
		for key, want := range map[string]action{"logs/a": actionSkipExpired, "photos/a": actionDelete} {
			versions := []client.Version{{Key: key, ID: "b", Modified: now.Add(-50 * day)}, {Key: key, ID: "a", Modified: now.Add(-90 * day)}}
			if _, got := r.chooseAction(versions[:1]); got != want {
				t.Errorf("%s, %s: action %d, want %d", filter, key, got, want)
			}
			if got := r.mayHaveExpiredVersion(versions, 1); got != (tagged && key == "logs/a") {
				t.Errorf("%s, %s: mayHaveExpiredVersion = %v", filter, key, got)
			}
		}
	}
}
