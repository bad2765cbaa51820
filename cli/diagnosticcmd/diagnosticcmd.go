// Package diagnosticcmd implements the "holdfast admin" commands that investigate problems: trace,
// speedtest, bundle and audit search.
package diagnosticcmd

import (
	"github.com/spf13/cobra"

	"holdfast/cli/session"
)

// Commands returns this package's subcommands of "holdfast admin".
func Commands(cli *session.CLI) []*cobra.Command {
	return []*cobra.Command{newTraceCmd(cli), newSpeedtestCmd(cli), newBundleCmd(cli), newAuditCmd(cli)}
}
