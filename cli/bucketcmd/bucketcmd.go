// Package bucketcmd implements the "holdfast admin" commands for buckets, quotas, usage and
// point-in-time restore.
package bucketcmd

import (
	"github.com/spf13/cobra"

	"holdfast/cli/session"
)

// Commands returns this package's subcommands of "holdfast admin".
func Commands(cli *session.CLI) []*cobra.Command {
	return []*cobra.Command{newBucketCmd(cli), newUsageCmd(cli)}
}
