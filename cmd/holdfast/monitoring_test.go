package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// checkMetricsDocumented checks that docs/operate/monitoring.md documents every metric, and that it and the
// alert rules refer only to metrics that exist.
func checkMetricsDocumented(t *testing.T, lines []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	rules, err := os.ReadFile("../../deploy/prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"holdfast_peer_round_trip_seconds"} // the server of this test has no peers
	for _, line := range lines {
		name, _, _ := strings.Cut(line, " ")
		if names = append(names, name); !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("docs/operate/monitoring.md does not explain %s", name)
		}
	}
	referenced := regexp.MustCompile(`holdfast_\w+`).FindAllString(string(rules), -1)
	for _, name := range append(referenced, regexp.MustCompile("`(holdfast_\\w+)`").FindAllString(string(page), -1)...) {
		name = strings.Trim(name, "`")
		histogram := strings.TrimSuffix(strings.TrimSuffix(name, "_sum"), "_count")
		if !slices.Contains(names, name) && !slices.Contains(names, histogram) {
			t.Errorf("there is no metric %s", name)
		}
	}
	if len(referenced) == 0 {
		t.Error("the alert rules reference no metrics")
	}
}
