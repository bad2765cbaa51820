package repolint

import (
	"bytes"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"text/template"
)

var update = flag.Bool("update", false, "write FORMATS.md")

// TestFormatsPageMatchesComments checks that FORMATS.md matches the page generated from
// testdata/formats.tmpl and the source comments. After changing such a comment, run:
//
//	go test ./internal/repolint -run TestFormatsPage -update
func TestFormatsPageMatchesComments(t *testing.T) {
	page := template.New("formats.tmpl").Funcs(template.FuncMap{
		"section": func(pkg, heading string) string { return commentToMarkdown(packageSection(t, pkg, heading)) },
		"comment": func(file, begins string) string { return commentToMarkdown(findComment(t, file, begins)) },
		"numbers": func(file, kind string) []numberedConst { return constantsOfType(t, file, kind) },
	})
	page, err := page.ParseFiles("testdata/formats.tmpl")
	if err != nil {
		t.Fatal(err)
	}
	var want bytes.Buffer
	if err := page.Execute(&want, nil); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(repoRoot(t), "FORMATS.md")
	if *update {
		if err := os.WriteFile(file, want.Bytes(), 0o644); err != nil { //nolint:gosec // a page of the manual
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(have), "\n")
	for i, line := range strings.Split(want.String(), "\n") {
		if i >= len(lines) || lines[i] != line {
			t.Fatalf("FORMATS.md is out of date from line %d; it should say\n%s\nRun: go test ./internal/repolint -run TestFormatsPage -update", i+1, line)
		}
	}
}

// packageSection returns the section of a package comment that has the given heading.
func packageSection(t *testing.T, pkg, heading string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(repoRoot(t), pkg, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		f := parseFile(t, file)
		if f.Doc == nil || isTestCode(file) {
			continue
		}
		_, text, found := strings.Cut(f.Doc.Text(), "\n# "+heading+"\n")
		if !found {
			t.Fatalf("the comment of package %s has no section %q", pkg, heading)
		}
		text, _, _ = strings.Cut(text, "\n# ")
		return text
	}
	t.Fatalf("package %s has no comment", pkg)
	return ""
}

// findComment returns the comment in file that starts with prefix.
func findComment(t *testing.T, file, prefix string) string {
	t.Helper()
	for _, c := range parseFile(t, filepath.Join(repoRoot(t), file)).Comments {
		if text := c.Text(); strings.HasPrefix(text, prefix) {
			return text
		}
	}
	t.Fatalf("%s has no comment that begins with %q", file, prefix)
	return ""
}

type numberedConst struct{ Number, Name, Meaning string }

// constantsOfType returns the constants of the given type in file, with their comments.
func constantsOfType(t *testing.T, file, kind string) (all []numberedConst) {
	t.Helper()
	ast.Inspect(parseFile(t, filepath.Join(repoRoot(t), file)), func(n ast.Node) bool {
		v, ok := n.(*ast.ValueSpec)
		if !ok {
			return true
		}
		if of, ok := v.Type.(*ast.Ident); ok && of.Name == kind && len(v.Values) == 1 {
			text := strings.Join(strings.Fields(v.Comment.Text()+" "+v.Doc.Text()), " ")
			// Turn the doc comment "opHints queries …" into the table cell "Queries …".
			if rest, ok := strings.CutPrefix(text, v.Names[0].Name+" "); ok {
				text = strings.ToUpper(rest[:1]) + rest[1:]
			}
			all = append(all, numberedConst{v.Values[0].(*ast.BasicLit).Value, strings.TrimPrefix(v.Names[0].Name, kind), text})
		}
		return false
	})
	if len(all) == 0 {
		t.Fatalf("%s has no constants of type %s", file, kind)
	}
	return all
}

func parseFile(t *testing.T, file string) *ast.File {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// commentToMarkdown converts a comment to Markdown. Indented lines become code blocks, and lists
// are unindented.
func commentToMarkdown(text string) string {
	var out []string
	code := false
	for _, line := range strings.Split(strings.Trim(text, "\n"), "\n") {
		if indented := strings.HasPrefix(line, "\t"); indented != code && line != "" {
			if code {
				for last := len(out) - 1; out[last] == ""; last-- { // Close the fence before any blank lines.
					out = out[:last]
				}
				out = append(out, "```", "")
			} else {
				out = append(out, "```text")
			}
			code = indented
		}
		out = append(out, strings.TrimPrefix(line, "\t"))
	}
	if code {
		out = append(out, "```")
	}
	page := strings.Join(out, "\n")
	return regexp.MustCompile(`(?m)^  ( *(-|\d+\.) )`).ReplaceAllString(page, "$1")
}
