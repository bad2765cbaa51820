package repolint

import (
	"go/ast"
	"slices"
	"testing"
)

// clocklessPackages lists the packages that must receive the time as an argument.
func clocklessPackages() []string {
	return []string{"bucket", "meta/fsm", "cluster/placement", "seal", "erasure", "identity/sigv4", "identity/policy"}
}

func TestPurePackagesDoNotReadClock(t *testing.T) {
	for _, s := range sourceFiles(t) {
		if s.test || isUnder(s.dir, "erasure/fanout") || !slices.ContainsFunc(clocklessPackages(), func(d string) bool { return isUnder(s.dir, d) }) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if isQualifiedName(n, "time", "Now") || isQualifiedName(n, "time", "Since") || isQualifiedName(n, "time", "Until") {
				t.Errorf("%s reads the clock", s.position(n))
			}
			return true
		})
	}
}

// Converting a time to a number drops its monotonic reading, so a clock adjustment would distort
// the measurement. Stored timestamps should use the clock from a Config.
func TestNoWallClockMeasurements(t *testing.T) {
	units := []string{"Unix", "UnixMilli", "UnixMicro", "UnixNano", "Round", "Truncate"}
	for _, s := range sourceFiles(t) {
		if s.test || isUnder(s.dir, "scripts") {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok && slices.Contains(units, sel.Sel.Name) && readsClock(sel.X) {
				t.Errorf("%s discards the monotonic clock reading; keep the time.Time instead", s.position(n))
			}
			return true
		})
	}
}

func readsClock(x ast.Expr) (found bool) {
	for !found {
		call, ok := x.(*ast.CallExpr)
		if !ok {
			break
		}
		sel, ok := call.Fun.(*ast.SelectorExpr)
		if !ok {
			break
		}
		found, x = isQualifiedName(sel, "time", "Now"), sel.X
	}
	return found
}

// A test that sleeps is slow on a fast machine and flaky on a slow one. Sleeping is allowed in
// polling loops, in packages that use synctest, and on lines with a comment that explains what the
// sleep simulates.
func TestNoUnexplainedSleeps(t *testing.T) {
	all := sourceFiles(t)
	var fake []string // directories
	for _, s := range all {
		for _, i := range s.file.Imports {
			if i.Path.Value == `"testing/synctest"` {
				fake = append(fake, s.dir)
			}
		}
	}
	for _, s := range all {
		if !s.test || slices.ContainsFunc(fake, func(d string) bool { return isUnder(s.dir, d) }) {
			continue
		}
		explained := map[int]bool{}
		for _, c := range s.file.Comments {
			explained[s.fset.Position(c.Pos()).Line] = true
		}
		loops := 0
		var visit func(n ast.Node) bool
		visit = func(n ast.Node) bool {
			var body *ast.BlockStmt
			switch loop := n.(type) {
			case *ast.ForStmt:
				body = loop.Body
			case *ast.RangeStmt:
				body = loop.Body
			}
			if body != nil {
				loops++
				ast.Inspect(body, visit)
				loops--
				return false
			}
			if isQualifiedName(n, "time", "Sleep") && loops == 0 && !explained[s.fset.Position(n.Pos()).Line] {
				t.Errorf("%s uses time.Sleep to wait; use a channel or a polling loop, or explain in a comment on the same line what the sleep simulates", s.position(n))
			}
			return true
		}
		ast.Inspect(s.file, visit)
	}
}

// isQualifiedName reports whether n is the selector pkg.name.
func isQualifiedName(n ast.Node, pkg, name string) bool {
	sel, ok := n.(*ast.SelectorExpr)
	if !ok || sel.Sel.Name != name {
		return false
	}
	x, ok := sel.X.(*ast.Ident)
	return ok && x.Name == pkg
}
