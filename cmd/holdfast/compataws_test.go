package main

import (
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// TestReleasedOperationsRemainSupported checks that every released S3, IAM and STS operation is
// still implemented. S3 operations come from the route table that the api/s3 tests generate. The
// others are probed on a running server.
func TestReleasedOperationsRemainSupported(t *testing.T) {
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
		actions := []string{"GetAccountSummary", "GetCallerIdentity"} // These actions have no request parameters.
		for _, m := range regexp.MustCompile(`(?m)^(\w+) form `).FindAllStringSubmatch(string(members), -1) {
			actions = append(actions, m[1])
		}
		slices.Sort(actions)
		for _, action := range slices.Compact(actions) {
			code, text := r.SendRequest(t, servertest.Root, service, "POST", "/", "Action="+action+"&Version="+version, "Content-Type", "application/x-www-form-urlencoded")
			switch errorCode := servertest.XMLElement(text, "Code"); {
			case errorCode == "InvalidAction" || errorCode == "NotImplemented":
			case code < http.StatusInternalServerError:
				lines = append(lines, service+" "+action)
			default:
				t.Errorf("%s %s: %d %s", service, action, code, text)
			}
		}
	}
	checkReleasedInterfaces(t, "operations", lines)
}
