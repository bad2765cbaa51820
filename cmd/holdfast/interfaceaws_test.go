package main

import (
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/slowtest"
	"holdfast/server/servertest"
)

// TestReleasedOperationsStay covers the operations of S3, IAM and STS. Those of S3 are in the table that the tests of api/s3
// make of its routes; the others are asked for.
func TestReleasedOperationsStay(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	text, err := os.ReadFile("../../api/s3/testdata/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && words[len(words)-1] == "built" {
			lines = append(lines, "s3 "+strings.Join(words[:len(words)-1], " "))
		}
	}
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	for service, version := range map[string]string{"iam": "2010-05-08", "sts": "2011-06-15"} {
		members, err := os.ReadFile("../../api/iam/testdata/" + service + ".txt")
		if err != nil {
			t.Fatal(err)
		}
		actions := []string{"GetAccountSummary", "GetCallerIdentity"} // which have no members
		for _, m := range regexp.MustCompile(`(?m)^(\w+) form `).FindAllStringSubmatch(string(members), -1) {
			actions = append(actions, m[1])
		}
		slices.Sort(actions)
		for _, action := range slices.Compact(actions) {
			code, text := r.Ask(t, servertest.Root, service, "POST", "/", "Action="+action+"&Version="+version, "Content-Type", "application/x-www-form-urlencoded")
			switch refusal := servertest.Element(text, "Code"); {
			case refusal == "InvalidAction" || refusal == "NotImplemented":
			case code < http.StatusInternalServerError:
				lines = append(lines, service+" "+action)
			default:
				t.Errorf("%s %s: %d %s", service, action, code, text)
			}
		}
	}
	stay(t, "operations", lines)
}
