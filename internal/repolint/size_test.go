package repolint

import (
	"go/ast"
	"testing"
)

const (
	maxFilesPerDirectory = 65
	maxMethodsPerType    = 175
)

func TestDirectoriesStaySmall(t *testing.T) {
	files := map[string]int{}
	for _, s := range sourceFiles(t) {
		if !s.test && !s.generated {
			files[s.dir]++
		}
	}
	for dir, n := range files {
		if n > maxFilesPerDirectory {
			t.Errorf("%s has %d source files, more than %d; split it into packages by subject", dir, n, maxFilesPerDirectory)
		}
	}
}

func TestTypesStaySmall(t *testing.T) {
	methods := map[string]int{}
	for _, s := range sourceFiles(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv != nil && !s.test && !s.generated {
				methods[s.dir+"."+receiverName(f)]++
			}
		}
	}
	if len(methods) == 0 {
		t.Error("no method was found")
	}
	for name, n := range methods {
		if n > maxMethodsPerType {
			t.Errorf("%s has %d methods, more than %d; move some of its responsibilities to other types", name, n, maxMethodsPerType)
		}
	}
}

// receiverName returns the name of a method's receiver type, without type parameters.
func receiverName(f *ast.FuncDecl) (name string) {
	ast.Inspect(f.Recv.List[0].Type, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && name == "" {
			name = id.Name
		}
		return name == ""
	})
	return name
}
