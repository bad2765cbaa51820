package s3

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// sourceIndex finds the string literals that a handler can compare a request with. They come from
// the handler and from all functions, constants and tables that it references, in this package, its
// subpackages and bucket/.
type sourceIndex struct {
	decls   map[string][]ast.Node          // by package and name; methods are indexed without their receiver type
	imports map[ast.Node]map[string]string // imports of each declaration's file, by local name
}

// packageSources returns the Go files of the package in dir and of its direct subpackages.
func packageSources(t *testing.T, dir string) []string {
	var all []string
	for _, pattern := range []string{"*.go", "*/*.go"} {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, files...)
	}
	return all
}

func indexSources(t *testing.T) *sourceIndex {
	t.Helper()
	x := &sourceIndex{decls: map[string][]ast.Node{}, imports: map[ast.Node]map[string]string{}}
	files := packageSources(t, ".")
	more, err := filepath.Glob("../../bucket/*/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(append(files, more...), "../../object/events.go") { // object names two of the settings
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		x.add(f)
	}
	return x
}

func (si *sourceIndex) add(f *ast.File) {
	pkg, imports := f.Name.Name, map[string]string{}
	for _, i := range f.Imports {
		p, _ := strconv.Unquote(i.Path.Value)
		local := path.Base(p)
		if i.Name != nil {
			local = i.Name.Name
		}
		imports[local] = path.Base(p)
	}
	note := func(name string, n ast.Node) {
		si.decls[pkg+"."+name] = append(si.decls[pkg+"."+name], n)
		si.imports[n] = imports
	}
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			note(d.Name.Name, d.Body)
		case *ast.GenDecl:
			for _, s := range d.Specs {
				if v, ok := s.(*ast.ValueSpec); ok {
					for i, name := range v.Names {
						if i < len(v.Values) {
							note(name.Name, v.Values[i])
						}
					}
				}
			}
		}
	}
}

// stringCollector gathers the string literals reachable from a set of roots, in lower case. In a
// map with constant keys, it follows only the entries whose keys were reached. In the table of
// bucket settings, it follows only the entry for the route's sub-resource. Otherwise every setting
// would appear to read the elements of all others.
type stringCollector struct {
	x       *sourceIndex
	seen    map[string]bool
	entries []tableEntry
	strings map[string]bool
}

type tableEntry struct {
	key, pkg string
	value    ast.Node
	imports  map[string]string
}

func (si *sourceIndex) reachableStrings(pkg, subresource string, imports map[string]string, roots ...ast.Node) map[string]bool {
	r := &stringCollector{x: si, seen: map[string]bool{}, strings: map[string]bool{}}
	for _, n := range roots {
		r.walk(pkg, imports, n)
	}
	for found := true; found; {
		found = false
		for i := 0; i < len(r.entries); i++ {
			if e := r.entries[i]; e.value != nil && r.follows(e, subresource) {
				r.entries[i].value, found = nil, true
				r.walk(e.pkg, e.imports, e.value)
			}
		}
	}
	return r.strings
}

func (c *stringCollector) follows(e tableEntry, subresource string) bool {
	if name, ok := strings.CutPrefix(e.key, "bucketconfig."); ok {
		return c.x.reachableStrings(e.pkg, "", nil, &ast.Ident{Name: name})[strings.ToLower(subresource)]
	}
	return c.seen[e.key]
}

// fieldPackages maps the fields whose methods are declared in another package to that package.
var fieldPackages = map[string]string{"buckets": "bucketconfig", "keys": "params", "Keys": "params", "query": "params", "Query": "params"}

func (c *stringCollector) visit(pkg, name string) {
	full := pkg + "." + name
	if c.seen[full] || full == "s3.routes" { // everything is reachable from the route table
		return
	}
	c.seen[full] = true
	for _, n := range c.x.decls[full] {
		c.walk(pkg, c.x.imports[n], n)
	}
}

func (c *stringCollector) walk(pkg string, imports map[string]string, root ast.Node) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			if n.Kind == token.STRING {
				s, _ := strconv.Unquote(n.Value)
				c.strings[strings.ToLower(s)] = true
			}
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && imports[x.Name] != "" {
				c.visit(imports[x.Name], n.Sel.Name)
				return false
			}
			if field, ok := n.X.(*ast.SelectorExpr); ok && fieldPackages[field.Sel.Name] != "" {
				c.visit(fieldPackages[field.Sel.Name], n.Sel.Name)
				return false
			}
			c.visit(pkg, n.Sel.Name)
			c.walk(pkg, imports, n.X)
			return false
		case *ast.CompositeLit:
			if _, table := n.Type.(*ast.MapType); !table {
				return true
			}
			for _, e := range n.Elts {
				kv, _ := e.(*ast.KeyValueExpr)
				if k, ok := kv.Key.(*ast.Ident); ok {
					c.entries = append(c.entries, tableEntry{pkg + "." + k.Name, pkg, kv.Value, imports})
				} else {
					c.walk(pkg, imports, kv)
				}
			}
			return false
		case *ast.KeyValueExpr:
			if _, field := n.Key.(*ast.Ident); !field {
				return true
			}
			c.walk(pkg, imports, n.Value)
			return false
		case *ast.Ident:
			c.visit(pkg, n.Name)
		}
		return true
	})
}
