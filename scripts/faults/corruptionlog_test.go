package main

import (
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestExpectedMessagesMatchSource checks that the server still produces the texts that the harness
// searches for. A check for the absence of an outdated text would otherwise always pass.
func TestExpectedMessagesMatchSource(t *testing.T) {
	t.Chdir("../..")
	for _, c := range []struct{ dirs, messages []string }{
		{[]string{"erasure/fanout", "object", "cluster/repair"}, corruptionMessages},
		{[]string{"meta/replica"}, []string{gapMessage, leaderMessage}},
		{[]string{"node/drive"}, []string{replacedMessage, removalReason}},
		{[]string{"cli/exchangecmd"}, []string{importIncompleteMessage}},
		{[]string{"server"}, []string{`json:"` + degradedField + ","}},
	} {
		literals := stringLiterals(t, c.dirs)
		for _, message := range c.messages {
			if !slices.ContainsFunc(literals, func(s string) bool { return strings.Contains(s, message) }) {
				t.Errorf("no string in %v contains %q", c.dirs, message)
			}
		}
	}
}

// stringLiterals returns the string literals of the Go files in dirs, excluding test files.
func stringLiterals(t *testing.T, dirs []string) (literals []string) {
	t.Helper()
	for _, dir := range dirs {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var s scanner.Scanner
			s.Init(token.NewFileSet().AddFile(file, -1, len(source)), source, nil, 0)
			for _, tok, text := s.Scan(); tok != token.EOF; _, tok, text = s.Scan() {
				if tok == token.STRING {
					literals = append(literals, text)
				}
			}
		}
	}
	return literals
}

func TestFirstMatchingLineFindsCorruptionMessage(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(log, []byte("level=INFO msg=ready\nlevel=INFO msg=\"detected silent corruption\" shard=1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if line, err := firstMatchingLine(log, corruptionMessages); err != nil || !strings.Contains(line, "shard=1") {
		t.Errorf("%q, %v", line, err)
	}
}
