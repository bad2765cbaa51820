package s3

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/seal/kms"
)

// readCompatibilityPage returns the contents of docs/reference/s3-compatibility.md.
func readCompatibilityPage(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/s3-compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// parseTableRows maps each name in the first cell (in backquotes) to the second cell, for each table
// row between two headings.
func parseTableRows(t *testing.T, from, to string) map[string]string {
	t.Helper()
	_, part, ok := strings.Cut(readCompatibilityPage(t), "\n"+from+"\n")
	part, _, ends := strings.Cut(part, "\n"+to+"\n")
	if !ok || !ends {
		t.Fatalf("there is nothing between %q and %q", from, to)
	}
	list := map[string]string{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([^|]+)` \\| ([^|]+) \\|").FindAllStringSubmatch(part, -1) {
		for name := range strings.SplitSeq(m[1], "`, `") {
			if list[name] != "" {
				t.Errorf("%s is listed twice", name)
			}
			list[name] = m[2]
		}
	}
	return list
}

func TestCompatibilityPageListsAllOperations(t *testing.T) {
	page, known := parseTableRows(t, "## Operations", "### IAM and STS"), map[string]bool{}
	for _, r := range routes() {
		known[r.op] = true
		state := page[r.op]
		switch built := r.run != nil; {
		case state == "":
			t.Errorf("%s is missing", r.op)
		case built && state != "yes" && state != "by design" && state != "stored", !built && state != "no":
			t.Errorf("%s is documented as %q, but implemented = %v", r.op, state, built)
		}
	}
	data, err := os.ReadFile("testdata/operations.txt")
	if err != nil {
		t.Fatal(err)
	}
	for op := range strings.Lines(string(data)) {
		if op = strings.TrimSpace(op); !strings.HasPrefix(op, "#") {
			known[op] = true
			if page[op] == "" {
				t.Errorf("%s is missing", op)
			}
		}
	}
	for op := range page {
		if !known[op] {
			t.Errorf("%s is not an S3 operation", op)
		}
	}
}

func TestCompatibilityPageListsAllErrors(t *testing.T) {
	page, known := parseTableRows(t, "## Errors", "### SSE-C"), map[string]bool{}
	check := func(code string, status int) {
		known[code] = true
		if page[code] != strconv.Itoa(status) {
			t.Errorf("%s is documented as %q, but has status %d", code, page[code], status)
		}
	}
	for k := range kind.Kind(1000) { // kinds without a row map to InternalError
		r := s3err.Of(&kind.Error{Kind: k})
		check(r.Code, r.Status)
	}
	for _, code := range []kms.Code{kms.NotFound, kms.Disabled, kms.InvalidState, kms.InvalidUsage, kms.AccessDenied, kms.Unavailable, kms.Internal} {
		r := s3err.Of(&kms.Error{Code: code})
		check(r.Code, r.Status)
	}
	for code := range page {
		if !known[code] {
			t.Errorf("%s is never sent", code)
		}
	}
}

// The page must mention every x-amz- header that the package reads or writes.
func TestCompatibilityPageListsAllHeaders(t *testing.T) {
	page := strings.ToLower(readCompatibilityPage(t))
	files := packageSources(t, ".")
	n := 0
	for _, f := range files {
		if strings.HasSuffix(f, "_test.go") {
			continue
		}
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`"([Xx]-[Aa]mz-[A-Za-z0-9-]+)"`).FindAllStringSubmatch(string(text), -1) {
			n++
			if !strings.Contains(page, "`"+strings.ToLower(m[1])) {
				t.Errorf("%s: %s is missing", f, m[1])
			}
		}
	}
	if n < 80 {
		t.Fatalf("only %d headers were found in the sources", n)
	}
}
