package logging

import (
	"strings"
	"testing"
)

func TestLineRedactsEncodedURLInEveryClientField(t *testing.T) {
	const s = "k%253FX%252DAmz-Signature%253Dcanary"
	r := Record{Method: "GET", URI: "/b/" + s, Protocol: "HTTP/1.1", Key: s, Referer: s, UserAgent: s, VersionID: s, Host: s}
	line := string(r.Append(nil))
	if strings.Contains(line, "canary") || !strings.Contains(line, `REDACTED HTTP/1.1"`) {
		t.Error(line)
	}
}
