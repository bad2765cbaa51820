// Package exchangecmd implements the "holdfast admin" commands for imports, event targets and
// replication.
package exchangecmd

import (
	"github.com/spf13/cobra"

	"holdfast/cli/session"
)

// Commands returns this package's subcommands of "holdfast admin".
func Commands(cli *session.CLI) []*cobra.Command {
	return []*cobra.Command{newImportCmd(cli), newTargetCmd(cli), newReplicationCmd(cli)}
}
