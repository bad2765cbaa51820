package tidy

import (
	"go/ast"
	"testing"
)

// TestParallelTestsLeaveTheProcessAlone: a limit of open files is that of all tests that run at the same time, and so are the numbers of
// goroutines and of allocations.
func TestParallelTestsLeaveTheProcessAlone(t *testing.T) {
	for _, s := range sources(t) {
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
