package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// unsafeRunes are C0 and C1 controls, bidirectional overrides, line separators and a tag character.
const unsafeRunes = "\x00\a\b\r\x1b\x7f\u0085\u009b\u202e\u2066\u2028\U000e0041"

// hostileText contains unsafeRunes, an invalid UTF-8 byte and a forged output line.
const hostileText = "a" + unsafeRunes + "\x9b\tb\nforged"

func checkTerminalSafe(t *testing.T, out string) {
	t.Helper()
	if strings.ContainsAny(out, unsafeRunes) || !utf8.ValidString(out) {
		t.Errorf("unsafe output: %q", out)
	}
}

func TestTableEscapesCells(t *testing.T) {
	var out bytes.Buffer
	table := newTable("A", "B")
	table.addRow(hostileText, "x")
	table.addRow("grüße\u3000日本", "y")
	if err := table.write(&out); err != nil {
		t.Fatal(err)
	}
	checkTerminalSafe(t, out.String())
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 3 || strings.Contains(out.String(), "\t") || !strings.HasPrefix(lines[2], "grüße\u3000日本") {
		t.Fatalf("got %q", lines)
	}
	if utf8.RuneCountInString(lines[1]) != len(lines[0]) {
		t.Errorf("columns are not aligned: %q", lines)
	}
}

func TestListItemsAndServerErrorsStayOnOneLine(t *testing.T) {
	var out bytes.Buffer
	printList(&out, "Problems:", []string{hostileText})
	out.WriteString((&apiError{Code: hostileText, Message: hostileText}).Error())
	checkTerminalSafe(t, out.String())
	if strings.Contains(out.String(), "\nforged") {
		t.Errorf("got %q", &out)
	}
}

func TestCommandErrorsAreEscaped(t *testing.T) {
	var out bytes.Buffer
	run(t.Context(), []string{"audit", "verify", "missing" + hostileText}, &out, &out)
	cmd := &cobra.Command{}
	cmd.SetErr(&out)
	_ = reportRescueError(cmd, errors.New(hostileText))
	checkTerminalSafe(t, out.String())
	if got := strings.Count(out.String(), "holdfast: "); got != 2 || strings.Contains(out.String(), "\nforged") {
		t.Errorf("got %q", &out)
	}
}

func TestScreenEscapesJSONWithoutChangingItsValue(t *testing.T) {
	var out bytes.Buffer
	want := strings.ToValidUTF8(hostileText, "") + `\` + "\u009b"
	if err := (&session{out: newScreen(&out)}).printJSON(want); err != nil {
		t.Fatal(err)
	}
	checkTerminalSafe(t, out.String())
	var got string
	if err := json.Unmarshal(out.Bytes(), &got); err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestScreenHandlesRunesSplitAcrossWrites(t *testing.T) {
	const want = "grüße\t日本 😀\r\nnext\n"
	var out bytes.Buffer
	s := newScreen(&out)
	for i := range len(want) {
		if n, err := s.Write([]byte{want[i]}); n != 1 || err != nil {
			t.Fatal(n, err)
		}
	}
	if out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
