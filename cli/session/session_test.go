package session

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"holdfast/cli/display"
	"holdfast/internal/testsupport/clitest"
)

func TestListItemsAndServerErrorsStayOnOneLine(t *testing.T) {
	var out bytes.Buffer
	display.PrintList(&out, "Problems:", []string{clitest.HostileText})
	out.WriteString((&APIError{Code: clitest.HostileText, Message: clitest.HostileText}).Error())
	clitest.CheckTerminalSafe(t, out.String())
	if strings.Contains(out.String(), "\nforged") {
		t.Errorf("got %q", &out)
	}
}

func TestScreenEscapesJSONWithoutChangingItsValue(t *testing.T) {
	var out bytes.Buffer
	want := strings.ToValidUTF8(clitest.HostileText, "") + `\` + "\u009b"
	if err := (&Session{Out: display.NewScreen(&out)}).PrintJSON(want); err != nil {
		t.Fatal(err)
	}
	clitest.CheckTerminalSafe(t, out.String())
	var got string
	if err := json.Unmarshal(out.Bytes(), &got); err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
