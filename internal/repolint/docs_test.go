package repolint

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestRequiredDocumentsExist(t *testing.T) {
	files := trackedFiles(t)
	for _, want := range []string{
		"README.md", "ARCHITECTURE.md", "FORMATS.md", "SECURITY.md", "CONTRIBUTING.md", "CHANGELOG.md", "LICENSE", "Makefile", ".ci/run",
	} {
		if !slices.Contains(files, want) {
			t.Errorf("%s is missing", want)
		}
	}
}

// TestPathsInDocumentsExist checks the paths that Markdown files mention as `dir/name`.
func TestPathsInDocumentsExist(t *testing.T) {
	files := trackedFiles(t)
	checked := 0
	for _, f := range files {
		if !strings.HasSuffix(f, ".md") || f == "CHANGELOG.md" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(repoRoot(t), f))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile("`([a-z]+)(/[a-zA-Z0-9_./-]+)`").FindAllStringSubmatch(string(text), -1) {
			ours := func(file string) bool { return strings.HasPrefix(file, m[1]+"/") }
			if !slices.ContainsFunc(files, ours) {
				continue // not a repository path
			}
			checked++
			if _, err := os.Stat(filepath.Join(repoRoot(t), m[1]+m[2])); err != nil {
				t.Errorf("%s mentions %s, which does not exist", f, m[1]+m[2])
			}
		}
	}
	if checked == 0 {
		t.Error("no path was found")
	}
}

// TestLinksBetweenDocumentsResolve checks relative links in Markdown.
func TestLinksBetweenDocumentsResolve(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#\s]+)(#[^)]*)?\)`)
	checked := 0
	for _, f := range trackedFiles(t) {
		if !strings.HasSuffix(f, ".md") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(repoRoot(t), f))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			checked++
			if _, err := os.Stat(filepath.Join(repoRoot(t), path.Dir(f), m[1])); err != nil {
				t.Errorf("%s links to %s, which does not exist", f, m[1])
			}
		}
	}
	if checked == 0 {
		t.Error("no link was found")
	}
}
