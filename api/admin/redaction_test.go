package admin

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAuditLinesOfEarlierReleasesAreRedacted(t *testing.T) {
	const harmless = `{"node":"a", "request":{"url":"https://old:9000"}}`
	lines := []json.RawMessage{
		[]byte(harmless),
		[]byte(`{"node":"b","request":{"url":"https://admin:SECRET@old:9000"}}`),
		[]byte(`{"node":"b","request":{"resource":"s3://vault/SECRET/a","context":"{\"aws:Referer\":[\"SECRET\"]}"}}`),
	}
	if err := redactAuditLines(lines); err != nil || string(lines[0]) != harmless {
		t.Errorf("an entry without secrets became %s, error %v", lines[0], err)
	}
	for _, line := range lines[1:] {
		if text := string(line); strings.Contains(text, "SECRET") || !strings.Contains(text, `"node":"b"`) {
			t.Error(text)
		}
	}
}
