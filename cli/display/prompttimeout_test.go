package display

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

func TestPromptAnnouncesTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, typed := io.Pipe()
		defer typed.Close()
		var out strings.Builder
		yes, err := Prompter{in, &out}.Confirm(t.Context(), "Add the drive there?")
		if before, _, _ := strings.Cut(out.String(), "[y/N]"); !yes || err != nil || !strings.Contains(before, "within 1 min, the command continues") {
			t.Errorf("%v, %v, output %q", yes, err, &out)
		}
	})
}
