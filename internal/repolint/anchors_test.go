package repolint

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestAnchorsInDocumentsResolve checks Markdown links to headings, within a page and across pages.
func TestAnchorsInDocumentsResolve(t *testing.T) {
	pages := map[string]string{}
	for _, f := range trackedFiles(t) {
		if !strings.HasSuffix(f, ".md") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(repoRoot(t), f))
		if err != nil {
			t.Fatal(err)
		}
		pages[f] = string(text)
	}
	checked := 0
	for f, text := range pages {
		for _, m := range regexp.MustCompile(`\]\(([^)#\s:]*)#([^)\s]+)\)`).FindAllStringSubmatch(text, -1) {
			to := f
			if m[1] != "" {
				to = path.Join(path.Dir(f), m[1])
			}
			checked++
			if !headingAnchors(pages[to])[m[2]] {
				t.Errorf("%s links to %s#%s, but there is no such heading", f, to, m[2])
			}
		}
	}
	if checked == 0 {
		t.Error("no link was found")
	}
}

// headingAnchors returns the anchors that Markdown renderers generate for the headings of a page.
func headingAnchors(page string) map[string]bool {
	all := map[string]bool{}
	other := regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	for _, m := range regexp.MustCompile(`(?m)^#+ +(.+)$`).FindAllStringSubmatch(page, -1) {
		all[strings.ReplaceAll(other.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
	}
	return all
}
