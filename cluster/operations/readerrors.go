package operations

import (
	"fmt"

	"holdfast/internal/plaintext"
	"holdfast/node"
)

// drainAdviceReadErrors is the number of read errors at which the status advises draining a drive.
// Working disks develop an occasional bad sector.
const drainAdviceReadErrors = 10

// readErrorNotes returns a status note for each active drive whose read errors accumulate.
func readErrorNotes(drives []DriveStatus) (notes []string) {
	for i := range drives {
		if d := &drives[i]; d.State == StateActive && d.ReadErrors >= drainAdviceReadErrors {
			notes = append(notes, fmt.Sprintf("drive %s on node %s had %d read errors in the last %d days, so its disk may be failing. "+
				"Add a replacement if necessary, and run `holdfast admin drive drain %s --wait`",
				d.Path, d.NodeName, d.ReadErrors, node.ReadErrorDays, plaintext.ShellWord(d.ID[:shortIDLen], "DRIVE")))
		}
	}
	return notes
}
