package audit

import (
	"os"
	"strings"
	"testing"
)

func TestPresignedURLIsRedactedButStillFound(t *testing.T) {
	const s = "k%3FX-Amz-Signature%3Dcanary"
	l := openLog(t, Config{})
	e := putEntry(s)
	e.UserAgent, e.AccessKey, e.Request = s, s, map[string]string{"name": s}
	e.API.Bucket, e.API.VersionID = s, s
	e.API.Source = &Source{Bucket: s, Object: s, VersionID: s}
	e.API.Objects = []Object{{Name: s, VersionID: s}}
	if err := l.RecordChange(e); err != nil {
		t.Fatal(err)
	}
	found, err := l.Search(Filter{Key: s, Whole: true, Limit: 10})
	if err != nil || len(found.Lines) != 1 {
		t.Errorf("search for the key: %v, %v", found, err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(logFiles(t, l)[0])
	if err != nil || strings.Contains(string(text), "canary") {
		t.Errorf("log: %s, %v", text, err)
	}
}
