package offlinecmd

import (
	"strings"
	"testing"

	"holdfast/internal/audit"
)

func TestAuditVerifyReportsLateStart(t *testing.T) {
	for name, c := range map[string]struct {
		report audit.Report
		want   string
	}{
		"complete":       {audit.Report{First: 1}, "No lines are missing"},
		"trimmed":        {audit.Report{First: 11, TrimmedThrough: 10}, "The node deleted them"},
		"removed":        {audit.Report{First: 11}, "no record that the node deleted lines 1 to 10"},
		"partly trimmed": {audit.Report{First: 11, TrimmedThrough: 4}, "no record that the node deleted lines 5 to 10"},
		"archive":        {audit.Report{First: 11, Archive: true, LogID: "ID-changes"}, "archive of changes"},
	} {
		var out strings.Builder
		if err := printAuditReports(&out, []*audit.Report{&c.report}); err != nil {
			t.Fatal(err)
		}
		late := strings.Contains(out.String(), "does not start at line 1")
		if !strings.Contains(out.String(), c.want) || late != (c.report.First > 1) {
			t.Errorf("%s: want %q, got:\n%s", name, c.want, &out)
		}
	}
}
