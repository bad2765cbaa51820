package repolint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// repoRoot returns the repository's root directory.
func repoRoot(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			t.Fatal("no go.mod above the test")
		}
		dir = filepath.Dir(dir)
	}
}

// trackedFiles returns the slash-separated relative paths of the files that git tracks, or of all
// files if git is unavailable.
func trackedFiles(t *testing.T) []string {
	t.Helper()
	dir := repoRoot(t)
	var files []string
	cmd := exec.Command("git", "ls-files", "-z")
	cmd.Dir = dir
	if out, err := cmd.Output(); err == nil {
		for f := range strings.SplitSeq(strings.TrimRight(string(out), "\x00"), "\x00") {
			if _, err := os.Lstat(filepath.Join(dir, f)); err == nil {
				files = append(files, f)
			}
		}
		return files
	}
	err := filepath.WalkDir(dir, func(p string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == ".git" || d.Name() == "holdfast-data") {
			return filepath.SkipDir
		}
		if d.Type().IsRegular() {
			rel, err := filepath.Rel(dir, p)
			if err != nil {
				return err
			}
			files = append(files, filepath.ToSlash(rel))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// sourceFile is a parsed Go file.
type sourceFile struct {
	path      string // relative to the repository root
	dir       string // package directory, such as "meta/fsm"
	test      bool
	generated bool
	lines     int // not counting comment lines
	fset      *token.FileSet
	file      *ast.File
}

// position returns the file and line of n.
func (s *sourceFile) position(n ast.Node) string {
	p := s.fset.Position(n.Pos())
	return s.path + ":" + strconv.Itoa(p.Line)
}

// cachedSources caches the result of sourceFiles.
var cachedSources []*sourceFile

// sourceFiles returns the repository's parsed Go files.
func sourceFiles(t *testing.T) []*sourceFile {
	t.Helper()
	if cachedSources == nil {
		cachedSources = parseRepository(t)
	}
	return cachedSources
}

func parseRepository(t *testing.T) []*sourceFile {
	t.Helper()
	dir := repoRoot(t)
	var all []*sourceFile
	fset := token.NewFileSet()
	for _, f := range trackedFiles(t) {
		if !strings.HasSuffix(f, ".go") || strings.Contains(f, "/testdata/") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, f))
		if err != nil {
			t.Fatal(err)
		}
		s := &sourceFile{path: f, dir: path.Dir(f), test: isTestCode(f), fset: fset}
		if s.file, err = parser.ParseFile(s.fset, f, text, parser.ParseComments|parser.SkipObjectResolution); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if !strings.HasPrefix(strings.TrimSpace(line), "//") {
				s.lines++
			}
		}
		s.generated = ast.IsGenerated(s.file)
		all = append(all, s)
	}
	if len(all) < 10 {
		t.Fatalf("only %d Go files found: the test looks in the wrong place", len(all))
	}
	return all
}

// isTestCode reports whether f is a test file or belongs to a test helper package, such as
// nodetest.
func isTestCode(f string) bool {
	return strings.HasSuffix(f, "_test.go") || strings.HasSuffix(path.Dir(f), "test")
}

// imports lists a file's imports of this module, without the module's name.
func (s *sourceFile) imports() []string {
	var all []string
	for _, i := range s.file.Imports {
		if p, ours := strings.CutPrefix(strings.Trim(i.Path.Value, `"`), "holdfast/"); ours {
			all = append(all, p)
		}
	}
	return all
}

// isUnder reports whether dir is tree or one of its subdirectories.
func isUnder(dir, tree string) bool { return dir == tree || strings.HasPrefix(dir, tree+"/") }
