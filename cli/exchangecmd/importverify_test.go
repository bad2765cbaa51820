package exchangecmd

import (
	"strings"
	"testing"

	"holdfast/exchange/importer"
)

// TestFormatVerifyResult checks that an import is reported as complete only if nothing from the
// source is missing or unverified.
func TestFormatVerifyResult(t *testing.T) {
	const all, rest, not = "Everything has been imported.", "Everything else has been imported.", "The import is incomplete."
	for name, row := range map[string]struct {
		differs, missed []string
		named           bool // the operator listed the buckets explicitly
		want            string
	}{
		"nothing":                        {want: all},
		"a policy":                       {differs: []string{"policy"}, want: not},
		"unreadable tags":                {differs: []string{"tags of objects: the credentials of the source lack the right s3:GetObjectTagging"}, want: not},
		"a quota":                        {differs: []string{"quota: it cannot be read at the source: AccessDenied"}, want: rest},
		"a target":                       {differs: []string{"replication"}, want: rest},
		"setting missing at the source":  {differs: []string{"policy: the source has none"}, want: all},
		"bucket created after the start": {missed: []string{"late"}, want: not},
		"bucket not selected":            {missed: []string{"late"}, named: true, want: rest},
	} {
		st := &importer.Status{Job: importer.Job{State: importer.Switched, All: !row.named, Unselected: row.missed}, BucketStates: []importer.BucketState{{Bucket: "b", DifferingSettings: row.differs, Verified: &importer.Pass{}, Remaining: &importer.Remaining{}}}}
		got := formatVerifyResult(st)
		if !strings.HasSuffix(got, "\n"+row.want+"\n") || len(row.missed) > 0 && !strings.Contains(got, "late") {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestVerifyOfMinIOClaimsOnlyListedVersions(t *testing.T) {
	for _, state := range []string{importer.Copying, importer.Switched} {
		got := formatVerifyResult(&importer.Status{Job: importer.Job{State: state, MayHideObjects: true}})
		if strings.Contains(got, "Everything") || !strings.Contains(got, "Unlisted objects were not checked") {
			t.Errorf("%s: %q", state, got)
		}
	}
}
