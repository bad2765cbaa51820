package importer

import (
	"fmt"
	"testing"
)

func TestEventsAndReplicationShareTheTargetLimit(t *testing.T) {
	events := `<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:us-east-1:000000000000:q</Queue>` +
		`<Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>`
	for targets, fits := range map[int]bool{1: true, 8: false} {
		rules := "<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role>"
		for n := range targets {
			rules += fmt.Sprintf("<Rule><Priority>%d</Priority><Filter/><Status>Enabled</Status><Destination><Bucket>arn:aws:s3::site%[1]d:copy</Bucket></Destination>"+
				"<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication></Rule>", n+1)
		}
		if err := checkCombinedFanOut([]byte(events), []byte(rules+"</ReplicationConfiguration>")); (err == nil) != fits {
			t.Errorf("%d replication targets: %v", targets, err)
		}
	}
}
