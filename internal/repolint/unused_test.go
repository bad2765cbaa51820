package repolint

import (
	"errors"
	"go/ast"
	"go/build"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// allowedUnreachable lists code that no program reaches but that is kept, each with its reason. A
// key is a package or one of its declarations: "seal", "seal.Context" or "seal.Context.Header".
func allowedUnreachable() map[string]string {
	return map[string]string{

		"api/intake.Intake.InUse":         "API tests check that memory is released",
		"identity/sigv4.Presign":          "tests of several packages sign URLs as clients do",
		"internal/listen.Listener.Counts": "tests check which connections are open and which were shed",
		"internal/vfs":                    "the fault-injecting file systems are used by the tests of all packages",
		"meta/fsm.MapStore":               "tests of several packages run the state machine in memory",
		"meta/fsm.NewMapStore":            "see MapStore",
		"meta/fsm.mapIterator":            "see MapStore",
		"meta/fsm.maxChunkLen":            "see MapStore",
		"node/drive/kv.wrapMmap":          "a variable initializer calls it",
		"node/drive/kv.mmapFunc":          "see wrapMmap",
		"node/drive/kv.redirectToMemory":  "see wrapMmap",
		"node/drive/kv.sinkBytes":         "see wrapMmap",
		"node/drive/kv.prefault":          "see wrapMmap",
		"node/drive/kv.unixMapper":        "see wrapMmap",
	}
}

// externallyCalledMethods lists methods that the standard library or another module calls through
// an interface.
func externallyCalledMethods() []string {
	return []string{"Debugf", "FirstIndex", "GoString", "Infof", "InitialState", "LogValue", "MarshalJSON", "MarshalText", "UnmarshalJSON", "Warningf"}
}

// TestCodeHasCallersOutsideTests follows the calls from every main function, including those in
// scripts. Code that only tests call belongs in a test file or test package. Unused code must be
// deleted.
func TestCodeHasCallersOutsideTests(t *testing.T) {
	c := newCallGraph(t)
	excused := allowedUnreachable()
	for _, d := range c.decls {
		if c.live[d.object] || d.source.generated {
			continue
		}
		found := false
		for name := d.name; name != "."; name = parentName(name) {
			if _, ok := allowedUnreachable()[name]; ok {
				found = true
				delete(excused, name)
			}
		}
		if !found {
			t.Errorf("%s: no program reaches %s: delete it, move it to the tests, or give a reason in allowedUnreachable()", d.source.position(d.node), d.name)
		}
	}
	for name := range excused {
		t.Errorf("%s is now reachable or deleted: remove it from allowedUnreachable()", name)
	}
}

// parentName removes the last element of name, giving the type of a method or the package of a
// type.
func parentName(name string) string {
	if i := strings.LastIndexByte(name, '.'); i > strings.LastIndexByte(name, '/') {
		return name[:i]
	}
	return "."
}

// declaration is a function, method, type, constant or variable of a package.
type declaration struct {
	name   string
	object types.Object
	node   ast.Node
	source *sourceFile
	recv   types.Object // receiver type, for methods
}

// callGraph records which declarations use which. For speed, it type-checks only this module. Uses
// that depend on types of other modules are known only by name, and match every declaration with
// that name.
type callGraph struct {
	files   map[string][]*sourceFile // by directory
	checked map[string]*types.Package
	info    *types.Info
	decls   []declaration
	uses    map[types.Object][]types.Object
	unknown map[types.Object][]string // names that the type checker could not resolve
	live    map[types.Object]bool
	named   map[string]bool // names that live code calls through an interface or that are unresolved
}

func newCallGraph(t *testing.T) *callGraph {
	c := &callGraph{
		files: map[string][]*sourceFile{}, checked: map[string]*types.Package{},
		info: &types.Info{Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{}},
		uses: map[types.Object][]types.Object{}, unknown: map[types.Object][]string{}, live: map[types.Object]bool{}, named: map[string]bool{},
	}
	for _, s := range sourceFiles(t) {
		built, err := build.Default.MatchFile(filepath.Join(repoRoot(t), s.dir), path.Base(s.path))
		if err != nil {
			t.Fatal(err)
		}
		if built && !s.test && !slices.ContainsFunc(testOnlyPackages(), func(d string) bool { return isUnder(s.dir, d) }) {
			c.files[s.dir] = append(c.files[s.dir], s)
		}
	}
	for dir := range c.files {
		c.check(dir)
	}
	var mains []types.Object
	for _, files := range c.files {
		for _, s := range files {
			mains = append(mains, c.addDeclarations(s)...)
		}
	}
	if len(mains) == 0 {
		t.Fatal("no main function was found")
	}
	for _, m := range mains {
		c.markLive(m)
	}
	for _, m := range externallyCalledMethods() {
		c.named[m] = true
	}
	for n := -1; n != len(c.live); {
		n = len(c.live)
		for _, d := range c.decls {
			// Unexported types usually exist to implement an interface.
			called := c.named[d.object.Name()] || d.recv != nil && !d.recv.Exported()
			if called && (d.recv == nil || c.live[d.recv]) {
				c.markLive(d.object)
			}
		}
	}
	return c
}

// Import implements types.Importer.
func (c *callGraph) Import(name string) (*types.Package, error) {
	if dir, ours := strings.CutPrefix(name, "holdfast/"); ours {
		return c.check(dir), nil
	}
	return nil, errors.New("another module")
}

func (c *callGraph) check(dir string) *types.Package {
	if c.checked[dir] == nil && len(c.files[dir]) > 0 {
		var files []*ast.File
		for _, s := range c.files[dir] {
			files = append(files, s.file)
		}
		config := types.Config{Importer: c, Error: func(error) {}} // Ignore the errors caused by unresolved modules.
		c.checked[dir], _ = config.Check("holdfast/"+dir, c.files[dir][0].fset, files, c.info)
	}
	return c.checked[dir]
}

// addDeclarations records the declarations of a file and their uses, and returns its main function,
// if any.
func (c *callGraph) addDeclarations(s *sourceFile) (mains []types.Object) {
	add := func(id *ast.Ident, n ast.Node, recv types.Object) {
		o := c.info.Defs[id]
		if o == nil || id.Name == "_" {
			return
		}
		name := s.dir + "." + id.Name
		if recv != nil {
			name = s.dir + "." + recv.Name() + "." + id.Name
		}
		c.decls = append(c.decls, declaration{name: name, object: o, node: n, source: s, recv: recv})
		c.recordUses(o, n)
	}
	for _, d := range s.file.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			add(d.Name, d, c.receiver(d))
			if d.Name.Name == "main" && s.file.Name.Name == "main" {
				mains = append(mains, c.info.Defs[d.Name])
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					add(spec.Name, spec, nil)
				case *ast.ValueSpec:
					if d.Tok == token.CONST && (len(spec.Values) == 0 || mentions(spec, "iota")) {
						continue // an enum value, whose position matters
					}
					for _, id := range spec.Names {
						add(id, spec, nil)
					}
				}
			}
		}
	}
	return mains
}

func mentions(n ast.Node, name string) (found bool) {
	ast.Inspect(n, func(n ast.Node) bool {
		id, ok := n.(*ast.Ident)
		found = found || ok && id.Name == name
		return !found
	})
	return found
}

// receiver returns the receiver type of a method, or nil for a function.
func (c *callGraph) receiver(f *ast.FuncDecl) types.Object {
	if f.Recv == nil {
		return nil
	}
	var of types.Object
	ast.Inspect(f.Recv.List[0].Type, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && of == nil {
			of = c.info.Uses[id]
		}
		return of == nil
	})
	return of
}

// recordUses records the objects that a declaration references.
func (c *callGraph) recordUses(from types.Object, n ast.Node) {
	ast.Inspect(n, func(n ast.Node) bool {
		id, ok := n.(*ast.Ident)
		if !ok {
			return true
		}
		o := c.info.Uses[id]
		if f, ok := o.(*types.Func); ok {
			o = f.Origin() // for methods of generic types
		}
		if o != nil {
			c.uses[from] = append(c.uses[from], o)
		} else if c.info.Defs[id] == nil {
			c.unknown[from] = append(c.unknown[from], id.Name)
		}
		return true
	})
}

// markLive marks o and everything that it uses as reachable.
func (c *callGraph) markLive(o types.Object) {
	if c.live[o] {
		return
	}
	c.live[o] = true
	if f, ok := o.(*types.Func); ok && f.Signature().Recv() != nil && types.IsInterface(f.Signature().Recv().Type()) {
		c.named[f.Name()] = true
	}
	for _, u := range c.uses[o] {
		c.markLive(u)
	}
	for _, m := range c.unknown[o] {
		c.named[m] = true
	}
}
