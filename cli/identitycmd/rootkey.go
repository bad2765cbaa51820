package identitycmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/session"
)

// withRootFlag adds the --root flag to an access key command whose first argument is USER. If the
// flag is set, the argument is omitted and the command sends an empty user name. IAM interprets an
// empty name as the calling user.
func withRootFlag(cli *session.CLI, cmd *cobra.Command) *cobra.Command {
	root := cmd.Flags().Bool("root", false, "manage the keys of the account's root user; omit USER")
	run := cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if !*root {
			return cmdline.CheckArgumentCount(cmd, cmd.Use, args)
		}
		return cmdline.CheckArgumentCount(cmd, strings.Replace(cmd.Use, "USER", "--root", 1), args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*root {
			return run(cmd, args)
		}
		if err := cli.WithSession(requireRoot)(cmd, nil); err != nil {
			return err
		}
		return run(cmd, append([]string{""}, args...))
	}
	return cmd
}

// requireRoot returns an error unless the session's credentials belong to an account's root user.
func requireRoot(ctx context.Context, s *session.Session, _ []string) error {
	_, caller, err := s.Client.CallIAM(ctx, "GetUser", nil)
	if err == nil && !strings.HasSuffix(caller["Arn"], ":root") {
		return fmt.Errorf("--root requires the account's root credentials, but the caller is %s", caller["Arn"])
	}
	return err
}

// formatKeyOwner describes the owner of a key for use in messages. An empty name means the root
// user.
func formatKeyOwner(user string) string {
	if user == "" {
		return "the root user"
	}
	return "user " + user
}
