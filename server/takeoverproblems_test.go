package server

import (
	"strings"
	"testing"

	"holdfast/exchange/importer"
	"holdfast/internal/health"
)

func TestTakeoverProblemsNameTheDataAndTheNextCommand(t *testing.T) {
	for _, c := range []struct {
		summary importer.TakeoverSummary
		code    health.Code
		text    string
	}{
		{importer.TakeoverSummary{Waiting: "a drive is missing"}, health.TakeoverWaiting, "a drive is missing"},
		{importer.TakeoverSummary{Versions: 9, Buckets: strings.Fields("a b c d e f g")}, health.MinIOUnconverted, "d, e, and 2 more"},
		{importer.TakeoverSummary{Versions: 9, NoRoom: true}, health.MinIOUnconverted, "import purge minio"},
		{importer.TakeoverSummary{Failures: []string{"a/b"}}, health.TakeoverIncomplete, "a/b"},
		{importer.TakeoverSummary{LostSettings: []string{"lifecycle"}}, health.TakeoverIncomplete, "lifecycle"},
		{importer.TakeoverSummary{FilesRemain: true}, health.MinIOFilesRemain, "rotated"},
	} {
		if l := takeoverProblems(&c.summary); len(l) != 1 || l[0].Code != c.code || !strings.Contains(l[0].String(), c.text) {
			t.Errorf("%+v gives %v", c.summary, l)
		}
	}
}
