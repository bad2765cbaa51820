// Package clustercmd implements the "holdfast admin" commands for the cluster itself: status,
// drives, nodes, the scheme, background tasks, upgrades, recovery, the cluster secret and master
// keys.
package clustercmd

import (
	"github.com/spf13/cobra"

	"holdfast/cli/session"
)

// Commands returns this package's subcommands of "holdfast admin".
func Commands(cli *session.CLI) []*cobra.Command {
	return []*cobra.Command{
		newStatusCmd(cli), newJobsCmd(cli), newDriveCmd(cli), newNodeCmd(cli), newSchemeCmd(cli), newRebalanceCmd(cli),
		newRepairCmd(cli), newScrubCmd(cli), newUpgradeCmd(cli), newMetadataCmd(cli), newReviveCmd(cli),
		newBackupCmd(cli), newLostCmd(cli), newSecretCmd(cli), newMasterKeyCmd(cli),
	}
}
