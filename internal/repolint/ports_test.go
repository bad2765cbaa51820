package repolint

import (
	"go/ast"
	"strings"
	"testing"
)

// TestNoReuseOfClosedPorts finds functions that listen on port 0, close the listener and return its
// address. Another connection could take that port before the server does. Use internal/testsupport/ports
// instead.
func TestNoReuseOfClosedPorts(t *testing.T) {
	for _, s := range sourceFiles(t) {
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || f.Body == nil || f.Type.Results == nil {
				continue
			}
			if l := ephemeralListenerName(f.Body); l != "" && closesAtReturn(f.Body, l) {
				t.Errorf("%s: %s returns the address of a port that it closes: use internal/testsupport/ports", s.fset.Position(f.Pos()), f.Name.Name)
			}
		}
	}
}

// ephemeralListenerName returns the name of the variable that body assigns a port 0 listener to, or
// "".
func ephemeralListenerName(body *ast.BlockStmt) (name string) {
	ast.Inspect(body, func(n ast.Node) bool {
		a, ok := n.(*ast.AssignStmt)
		if !ok || len(a.Rhs) != 1 {
			return true
		}
		c, ok := a.Rhs[0].(*ast.CallExpr)
		if !ok || len(c.Args) == 0 {
			return true
		}
		if f, ok := c.Fun.(*ast.SelectorExpr); !ok || f.Sel.Name != "Listen" {
			return true
		}
		address := c.Args[len(c.Args)-1]
		if sum, ok := address.(*ast.BinaryExpr); ok {
			address = sum.Y
		}
		text, isText := address.(*ast.BasicLit)
		if to, ok := a.Lhs[0].(*ast.Ident); ok && isText && strings.HasSuffix(strings.Trim(text.Value, `"`), ":0") {
			name = to.Name
		}
		return true
	})
	return name
}

func closesAtReturn(body *ast.BlockStmt, name string) (found bool) {
	ast.Inspect(body, func(n ast.Node) bool {
		if d, ok := n.(*ast.DeferStmt); ok {
			if f, ok := d.Call.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "Close" {
				x, ok := f.X.(*ast.Ident)
				found = found || ok && x.Name == name
			}
		}
		return true
	})
	return found
}
