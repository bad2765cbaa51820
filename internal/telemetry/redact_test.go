package telemetry

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestLoggerRedactsPresignedURLs(t *testing.T) {
	const key = "k%3FX-Amz-Signature%3Dcanary"
	for _, format := range []string{"text", "json"} {
		var out bytes.Buffer
		l, err := NewLogger(&out, format, "debug")
		if err != nil {
			t.Fatal(err)
		}
		l.With("bucket", key).Debug(key, "resource", key, "error", errors.New(key), "keys", []string{key}, "drives", []int{1})
		if line := out.String(); strings.Contains(line, "canary") || strings.Count(line, "REDACTED") != 5 {
			t.Errorf("%s line: %s", format, line)
		}
		if format == "json" && !strings.Contains(out.String(), `"drives":[1]`) {
			t.Errorf("a value without secrets changed its type: %s", &out)
		}
	}
}
