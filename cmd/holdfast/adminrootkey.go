package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// orRoot adds --root to a key command whose first argument is USER. The flag replaces that
// argument with the empty name, which IAM takes for the caller.
func (f *adminFlags) orRoot(cmd *cobra.Command) *cobra.Command {
	root := cmd.Flags().Bool("root", false, "act on the keys of the account's root; omit USER")
	checkArgs, run := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if !*root {
			return checkArgs(cmd, args)
		}
		if checkArgs(cmd, append([]string{""}, args...)) != nil {
			return fmt.Errorf("wrong number of arguments: use %q", strings.Replace(cmd.Use, "USER", "--root", 1))
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*root {
			return run(cmd, args)
		}
		if err := f.run(requireRoot)(cmd, nil); err != nil {
			return err
		}
		return run(cmd, append([]string{""}, args...))
	}
	return cmd
}

// requireRoot returns an error unless the session signs as the root of an account.
func requireRoot(ctx context.Context, s *session, _ []string) error {
	_, caller, err := s.client.iam(ctx, "GetUser", nil)
	if err == nil && !strings.HasSuffix(caller["Arn"], ":root") {
		return fmt.Errorf("--root requires the credentials of the account's root, got those of %s", caller["Arn"])
	}
	return err
}

// keyOwner returns the owner of a key for messages. The empty name is the root.
func keyOwner(user string) string {
	if user == "" {
		return "the root"
	}
	return "user " + user
}
