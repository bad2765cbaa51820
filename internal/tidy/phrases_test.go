package tidy

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// oddPhrases are clauses where the field has a word. Each is a pattern for comments, texts and
// Markdown, and how often it still stands in the repository: a number may only fall.
func oddPhrases() map[string]int {
	return map[string]int{
		`\bwhoever\b`:                86,
		`\banew\b`:                   86,
		`all the same\b`:             25,
		`\bsurely\b`:                 15,
		`\b(is|are|was|were) told\b`: 100,
		`\bwhat (is|was) (there|told|asked|read|said|given)\b`: 60,
		`\bnobody (knows|has|asks)\b`:                          29,
		`\bone a (drive|node|key|group|part|shard)\b`:          0,
		`(?m)^\s*// (What|Who) `:                               84,
		`\bwho (is|was) away\b`:                                0,
	}
}

// TestPlainWords counts phrases that readers have to translate.
func TestPlainWords(t *testing.T) {
	found := map[string]int{}
	patterns := map[string]*regexp.Regexp{}
	for p := range oddPhrases() {
		patterns[p] = regexp.MustCompile(`(?i)` + p)
	}
	for _, f := range trackedFiles(t) {
		if !strings.HasSuffix(f, ".go") && !strings.HasSuffix(f, ".md") || strings.HasSuffix(f, ".pb.go") || f == "internal/tidy/phrases_test.go" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(repoRoot(t), f))
		if err != nil {
			t.Fatal(err)
		}
		for p, re := range patterns {
			found[p] += len(re.FindAllIndex(text, -1))
		}
	}
	for p, most := range oddPhrases() {
		if found[p] > most {
			t.Errorf("%q stands %d times, and may %d times: use the field's word, or a noun as the subject", p, found[p], most)
		}
	}
}
