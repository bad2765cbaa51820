package lifecycle

import (
	"strings"
	"testing"

	"holdfast/proto/metapb"
)

// TestExpirationsCauseEvents checks that each expired version that matches a notification rule
// produces one event of the right type.
func TestExpirationsCauseEvents(t *testing.T) {
	const rule = `<NotificationConfiguration><QueueConfiguration><Id>r</Id><Queue>arn:aws:sqs:::hook</Queue><Event>s3:LifecycleExpiration:*</Event>` +
		`<Filter><S3Key><FilterRule><Name>prefix</Name><Value>a</Value></FilterRule></S3Key></Filter></QueueConfiguration></NotificationConfiguration>`
	for state, want := range map[metapb.Versioning]string{
		metapb.Versioning_UNVERSIONED: "LifecycleExpiration:Delete a",
		metapb.Versioning_ENABLED:     "LifecycleExpiration:DeleteMarkerCreated a",
	} {
		w := newFixture(t, state, `<Expiration><Days>3</Days></Expiration>`)
		w.apply(0, &metapb.Command{Op: &metapb.Command_UpdateBucket{UpdateBucket: &metapb.UpdateBucket{Name: "b", Id: padID("b"), Documents: map[string][]byte{eventsDocument: []byte(rule)}}}})
		w.put(state, "a", "v1", 4*day, false)
		w.put(state, "b", "v2", 4*day, false)
		w.scanOnce()
		a, err := w.Query(t.Context(), oneGroup, &metapb.Query{Op: &metapb.Query_ReadOutbox{ReadOutbox: &metapb.ReadOutbox{Bucket: padID("b"), Target: "hook", Limit: 9}}})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range a.Events {
			got = append(got, e.Name+" "+e.Key)
			if e.Source.GetBucket() != "b" {
				t.Errorf("%v", e)
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: %q, want %q", state, got, want)
		}
	}
}
