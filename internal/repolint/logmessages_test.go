package repolint

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A test that expects a message to be absent from the log keeps passing if that message is
// reworded. This test finds such outdated patterns, provided that they include the msg key.
func TestLogPatternsMatchExistingMessages(t *testing.T) {
	messagePrefix := regexp.MustCompile(`msg="([a-z][\w ,;-]+)`)
	var literals []string
	patterns := map[string]string{} // message prefix to position
	for _, s := range sourceFiles(t) {
		for n := range ast.Preorder(s.file) {
			literal, ok := n.(*ast.BasicLit)
			if !ok {
				continue
			}
			if text := stringLiteral(literal); !isTestCode(s.path) && !isUnder(s.dir, "scripts") {
				literals = append(literals, text)
			} else if m := messagePrefix.FindStringSubmatch(text); m != nil {
				patterns[m[1]] = s.position(n)
			}
		}
	}
	for prefix, position := range patterns {
		if !slices.ContainsFunc(literals, func(text string) bool { return strings.HasPrefix(text, prefix) }) {
			t.Errorf("%s: no log message starts with %q", position, prefix)
		}
	}
}
