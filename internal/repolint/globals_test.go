package repolint

import (
	"go/ast"
	"go/token"
	"strings"
	"testing"
)

// allowedGlobals lists the package variables that are neither errors nor tables, each with its
// reason.
func allowedGlobals() map[string]string {
	return map[string]string{
		"node/drive/kv.tracedLevels":        "Badger reports the compactions of all databases to one process-wide tracer",
		"node/drive/kv.unixMapper":          "it belongs to package unix, and is changed only during initialization",
		"cmd/holdfast.version":              "the linker sets it",
		"cluster/shardmove.fingerprintSeed": "it is a hash seed, and never changes",
		"internal/vfs.handleCaches":         "the open file limit applies to the whole process",
		"internal/buffer.quarantines":       "it holds only memory, like a sync.Pool, and is empty in production",
	}
}

// Mutable state belongs in values that can be instantiated more than once. Package variables may
// only be Err… sentinels, interface assertions, or tables that are built from literals and never
// assigned to.
func TestPackageVariablesAreErrorsOrTables(t *testing.T) {
	packages := map[string][]*sourceFile{}
	for _, s := range sourceFiles(t) {
		if !s.test && !s.generated {
			packages[s.dir] = append(packages[s.dir], s)
		}
	}
	for dir, files := range packages {
		written := writtenNames(files)
		for _, s := range files {
			for _, v := range packageVariables(s) {
				name := dir + "." + v.name
				_, excused := allowedGlobals()[name]
				why := ""
				switch {
				case excused, v.name == "_", strings.HasPrefix(v.name, "Err"), strings.HasPrefix(v.name, "err"):
				case written[v.name]:
					why = "is assigned to"
				case v.value == nil && isSyncType(v.typ), v.value != nil && !isConstantInitializer(v.value):
					why = "is not a table"
				}
				if why != "" {
					t.Errorf("%s: package variable %s %s; move it into a struct, or give a reason in allowedGlobals()", s.position(v.node), name, why)
				}
			}
		}
	}
}

type variable struct {
	name  string
	node  ast.Node
	typ   ast.Expr // nil if inferred
	value ast.Expr // nil if there is no initializer
}

func packageVariables(s *sourceFile) []variable {
	var all []variable
	for _, d := range s.file.Decls {
		g, ok := d.(*ast.GenDecl)
		if !ok || g.Tok != token.VAR {
			continue
		}
		for _, spec := range g.Specs {
			vs := spec.(*ast.ValueSpec)
			for i, n := range vs.Names {
				v := variable{name: n.Name, node: n, typ: vs.Type}
				if i < len(vs.Values) {
					v.value = vs.Values[i]
				}
				all = append(all, v)
			}
		}
	}
	return all
}

// isConstantInitializer reports whether e yields an effectively constant value: a literal, or a
// known call that builds a table from a literal.
func isConstantInitializer(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit, *ast.BinaryExpr:
		return true
	case *ast.CompositeLit:
		return !isSyncType(e.Type)
	case *ast.UnaryExpr:
		return isConstantInitializer(e.X)
	case *ast.CallExpr:
		switch name := exprString(e.Fun); {
		case strings.HasPrefix(name, "regexp.MustCompile"), strings.HasPrefix(name, "crc32.MakeTable"), strings.HasPrefix(name, "crc64.MakeTable"),
			strings.HasPrefix(name, "strings.NewReplacer"), strings.HasPrefix(name, "netip.MustParse"), name == "[]byte", name == "template.Must",
			name == "declare": // an endpoint of api/admin
			return true
		default:
			_, literal := e.Fun.(*ast.FuncLit) // an immediately invoked function literal
			return literal
		}
	}
	return false
}

// isSyncType reports whether typ is a mutable type from sync or atomic. sync.Pool is exempt,
// because it holds only memory and works best when shared.
func isSyncType(typ ast.Expr) bool {
	name := exprString(typ)
	return name != "sync.Pool" && (strings.HasPrefix(name, "sync.") || strings.HasPrefix(name, "atomic."))
}

func exprString(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return exprString(e.X) + "." + e.Sel.Name
	case *ast.ArrayType:
		return "[]" + exprString(e.Elt)
	}
	return ""
}

// writtenNames returns the identifiers that the package assigns to, wholly or in part. It ignores
// scopes, so a local variable with the same name also counts and should be renamed.
func writtenNames(files []*sourceFile) map[string]bool {
	written := map[string]bool{}
	note := func(e ast.Expr) {
		for {
			switch x := e.(type) {
			case *ast.IndexExpr:
				e = x.X
				continue
			case *ast.SelectorExpr:
				e = x.X
				continue
			case *ast.StarExpr:
				e = x.X
				continue
			case *ast.Ident:
				written[x.Name] = true
			}
			return
		}
	}
	for _, s := range files {
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.AssignStmt:
				if n.Tok != token.DEFINE {
					for _, l := range n.Lhs {
						note(l)
					}
				}
			case *ast.IncDecStmt:
				note(n.X)
			case *ast.UnaryExpr:
				if n.Op == token.AND { // Taking the address allows assignment.
					note(n.X)
				}
			case *ast.CallExpr:
				if f := exprString(n.Fun); (f == "delete" || f == "clear") && len(n.Args) > 0 {
					note(n.Args[0])
				}
			}
			return true
		})
	}
	return written
}
