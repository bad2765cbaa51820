package repolint

import (
	"go/ast"
	"slices"
	"testing"
)

// Engine.commit checks an SSE-C envelope against the bucket's registered keys. A function that
// builds a command that can store an envelope must therefore pass it to commit. See admitCommand in
// package object.
func TestEnvelopesAreCommittedThroughTheEngine(t *testing.T) {
	operations := []string{"Command_PutVersion", "Command_UpdateVersion", "Command_CreateUpload", "Command_CompleteUpload"}
	found := 0
	for _, s := range sourceFiles(t) {
		if s.test || s.generated || isUnder(s.dir, "internal/testsupport") {
			continue
		}
		for _, decl := range s.file.Decls {
			builds := false
			ast.Inspect(decl, func(n ast.Node) bool {
				if literal, ok := n.(*ast.CompositeLit); ok {
					builds = builds || slices.ContainsFunc(operations, func(op string) bool { return isQualifiedName(literal.Type, "metapb", op) })
				}
				return true
			})
			if !builds {
				continue
			}
			found++
			if s.dir != "object" || mentions(decl, "Apply") || !mentions(decl, "commit") && !mentions(decl, "commitWithinQuota") {
				t.Errorf("%s builds a command that can store an envelope, but does not propose it with Engine.commit", s.position(decl))
			}
		}
	}
	if found < len(operations) {
		t.Errorf("only %d functions build such commands: the test looks for the wrong names", found)
	}
}
