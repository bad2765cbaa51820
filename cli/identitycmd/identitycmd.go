// Package identitycmd implements the "holdfast admin" commands for accounts, users, groups, roles,
// policies, access keys and identity providers.
package identitycmd

import (
	"github.com/spf13/cobra"

	"holdfast/cli/session"
)

// Commands returns this package's subcommands of "holdfast admin".
func Commands(cli *session.CLI) []*cobra.Command {
	return []*cobra.Command{
		newAccountCmd(cli), newUserCmd(cli), newGroupCmd(cli), newRoleCmd(cli), newPolicyCmd(cli),
		newAccessKeyCmd(cli), newOIDCCmd(cli), newLDAPCmd(cli),
	}
}
