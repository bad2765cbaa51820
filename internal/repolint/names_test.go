package repolint

import (
	"bytes"
	"go/ast"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	maxLines     = 450 // per file; a typical file has 150
	maxTestLines = 800
)

// longFiles lists the files that may exceed the limit, each with its reason.
func longFiles() map[string]string {
	return map[string]string{}
}

func TestFilesStayShort(t *testing.T) {
	for _, s := range sourceFiles(t) {
		limit := maxLines
		if s.test {
			limit = maxTestLines
		}
		_, allowed := longFiles()[s.path]
		switch {
		case s.generated:
		case s.lines > limit && !allowed:
			t.Errorf("%s has %d lines, more than %d; split it by subject, or give a reason in longFiles()", s.path, s.lines, limit)
		case s.lines <= limit && allowed:
			t.Errorf("%s is now within the limit; remove it from longFiles()", s.path)
		}
	}
}

func TestNoGenericPackageNames(t *testing.T) {
	empty := []string{"util", "utils", "common", "helper", "helpers", "types", "misc", "base", "lib", "shared"}
	for _, s := range sourceFiles(t) {
		if name := s.file.Name.Name; slices.Contains(empty, strings.TrimSuffix(name, "_test")) {
			t.Errorf("%s: package name %s is too generic", s.path, name)
		}
	}
}

func TestEveryPackageHasDocComment(t *testing.T) {
	described, seen := map[string]bool{}, map[string]bool{}
	for _, s := range sourceFiles(t) {
		if strings.HasSuffix(s.path, "_test.go") {
			continue
		}
		seen[s.dir] = true
		if s.file.Doc != nil && (strings.HasPrefix(s.file.Doc.Text(), "Package "+s.file.Name.Name+" ") || s.file.Name.Name == "main") {
			described[s.dir] = true
		}
	}
	for dir := range seen {
		if !described[dir] {
			t.Errorf("%s has no package comment that begins with \"Package %s\"", dir, path.Base(dir))
		}
	}
}

func TestNoInitFunctions(t *testing.T) {
	for _, s := range sourceFiles(t) {
		if s.generated {
			continue
		}
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s: init() is not allowed; put startup code in server/serve.go", s.position(f))
			}
		}
	}
}

// TestNoLocalPaths keeps paths from development machines out of the repository.
func TestNoLocalPaths(t *testing.T) {
	words := [][]byte{
		[]byte("/" + "work/"), []byte("/" + "opt/peers"), []byte("/tmp/" + "contract"), []byte(".." + "/shared/"), []byte("/root" + "/"),
	}
	for _, f := range trackedFiles(t) {
		text, err := os.ReadFile(filepath.Join(repoRoot(t), f))
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range words {
			if i := bytes.Index(text, w); i >= 0 {
				t.Errorf("%s:%d mentions %s", f, bytes.Count(text[:i], []byte("\n"))+1, w)
			}
		}
	}
}
