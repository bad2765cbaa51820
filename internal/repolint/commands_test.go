package repolint

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"testing"
)

// commandPatterns returns a pattern for a suggested command, up to the end of its sentence or
// quotation, and a pattern for a format verb.
func commandPatterns() (command, verb *regexp.Regexp) {
	return regexp.MustCompile("(holdfast admin|holdfast server|\\bmc [a-z]+|\\bchown|\\binstall -d|\\baws [a-z0-9]+) ([^.\"`;\n]|\\.[^ ])*"), regexp.MustCompile(`%[a-z]`)
}

// Users copy the commands that messages suggest. Values in them may be untrusted, so they must pass
// through plaintext.ShellWord.
func TestSuggestedCommandsUseShellWord(t *testing.T) {
	checked := 0
	for _, s := range sourceFiles(t) {
		if s.test || isUnder(s.dir, "scripts") || isUnder(s.dir, "internal/repolint") {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			for i, arg := range call.Args {
				for _, at := range verbsInCommands(stringLiteral(arg)) {
					checked++
					if i+1+at >= len(call.Args) || !isShellWordCall(call.Args[i+1+at]) {
						t.Errorf("%s: argument %d of this message is part of a command; use plaintext.ShellWord", s.position(n), at+1)
					}
				}
			}
			return true
		})
	}
	if checked < 10 {
		t.Errorf("found only %d arguments in commands; the pattern is probably out of date", checked)
	}
}

func isShellWordCall(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	return ok && isQualifiedName(call.Fun, "plaintext", "ShellWord")
}

// verbsInCommands returns the indexes of the format verbs that are inside a command.
func verbsInCommands(format string) (values []int) {
	commands, verbs := commandPatterns()
	ranges := commands.FindAllStringIndex(format, -1)
	for n, v := range verbs.FindAllStringIndex(format, -1) {
		for _, r := range ranges {
			if v[0] >= r[0] && v[1] <= r[1] {
				values = append(values, n)
			}
		}
	}
	return values
}

// stringLiteral returns the value of a string literal or a concatenation of literals.
func stringLiteral(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil && e.Kind == token.STRING {
			return text
		}
	case *ast.BinaryExpr:
		return stringLiteral(e.X) + stringLiteral(e.Y)
	}
	return ""
}
