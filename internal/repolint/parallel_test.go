package repolint

import (
	"go/ast"
	"testing"
)

// Resource limits, goroutine counts and allocation counts are process-wide, so parallel tests must
// not use them.
func TestParallelTestsAvoidProcessState(t *testing.T) {
	for _, s := range sourceFiles(t) {
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Body == nil || !mentions(f.Body, "Parallel") {
				continue
			}
			for _, name := range []string{"Setrlimit", "ReadMemStats", "NumGoroutine", "AllocsPerRun"} {
				if mentions(f.Body, name) {
					t.Errorf("%s: %s is parallel and calls %s", s.path, f.Name.Name, name)
				}
			}
		}
	}
}
