package health

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"holdfast/internal/testsupport/healthtest"
)

func TestTroubleshootingPageExplainsEveryCode(t *testing.T) {
	page, err := os.ReadFile("../../docs/recover/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	codes := healthtest.Codes(t)
	for _, code := range codes {
		if row := fmt.Sprintf("\n| `%s` | %s | ", code, Code(code).Severity()); !strings.Contains(string(page), row) {
			t.Errorf("the page lacks the row %q", row)
		}
	}
	if rows := regexp.MustCompile(`\| (critical|warning|notice) \|`).FindAll(page, -1); len(rows) != len(codes) {
		t.Errorf("the page explains %d codes, but there are %d", len(rows), len(codes))
	}
}
