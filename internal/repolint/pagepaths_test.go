package repolint

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPagePathsInAllFilesExist checks the manual pages that messages, alerts, the chart, scripts and
// comments mention. If a mention names a section, as in `"Title" in PATH`, the page must have it.
func TestPagePathsInAllFilesExist(t *testing.T) {
	mention := regexp.MustCompile(`(?:"([A-Z][^"\\\n]*)\\?" in )?\b(docs/[a-z0-9/-]*[A-Za-z0-9-]+\.md)(?:#([a-z0-9-]+))?`)
	checked := 0
	for _, f := range trackedFiles(t) {
		if strings.Contains(f, "/testdata/released/") {
			continue // recorded from earlier releases
		}
		text, err := os.ReadFile(filepath.Join(repoRoot(t), f))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(text, []byte(".md")) {
			continue
		}
		for _, m := range mention.FindAllStringSubmatch(string(text), -1) {
			checked++
			title, name, anchor := m[1], m[2], m[3]
			page, err := os.ReadFile(filepath.Join(repoRoot(t), name))
			switch {
			case err != nil:
				t.Errorf("%s mentions %s, which does not exist", f, name)
			case title != "" && !bytes.Contains(page, []byte("# "+title+"\n")):
				t.Errorf("%s mentions %q in %s, but there is no such heading", f, title, name)
			case anchor != "" && !headingAnchors(string(page))[anchor]:
				t.Errorf("%s mentions %s#%s, but there is no such heading", f, name, anchor)
			}
		}
	}
	if checked == 0 {
		t.Error("no page path was found")
	}
}

// TestIndexesListEveryPage checks the index of the manual and the table in the README.
func TestIndexesListEveryPage(t *testing.T) {
	for index, prefix := range map[string]string{"README.md": "", "docs/README.md": "docs/"} {
		text, err := os.ReadFile(filepath.Join(repoRoot(t), index))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range trackedFiles(t) {
			inGroup := strings.HasPrefix(f, "docs/") && strings.Count(f, "/") > 1 && !strings.HasPrefix(f, "docs/decisions/")
			if inGroup && strings.HasSuffix(f, ".md") && !strings.Contains(string(text), "]("+strings.TrimPrefix(f, prefix)+")") {
				t.Errorf("%s does not link to %s", index, f)
			}
		}
	}
}
