package operations

import (
	"strings"
	"testing"
)

func TestAccumulatedReadErrorsAdviseDraining(t *testing.T) {
	notes := readErrorNotes([]DriveStatus{
		{ID: strings.Repeat("a", 32), State: StateActive, ReadErrors: drainAdviceReadErrors - 1},
		{ID: strings.Repeat("b", 32), State: StateActive, ReadErrors: drainAdviceReadErrors},
		{ID: strings.Repeat("c", 32), State: StateDraining, ReadErrors: drainAdviceReadErrors},
	})
	if len(notes) != 1 || !strings.Contains(notes[0], "drive drain bbbb") {
		t.Errorf("got notes %q, want one for the second drive", notes)
	}
}
