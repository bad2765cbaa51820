package identitycmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/identity/access"
)

func newLDAPCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("ldap", "Diagnose sign-in with LDAP or Active Directory", `The directory is set with the server's --ldap-* flags. In all other commands, the name of a directory
user or group is "ldap:" followed by its DN. A user can also be specified as "ldap:NAME".`, `  holdfast admin ldap check ann
  holdfast admin policy attach readwrite --group 'ldap:cn=staff,ou=groups,dc=example,dc=com'`,
		cli.Command(&cobra.Command{
			Use: "check USER", Short: "Show each step of a user's sign-in: connection, lookup, groups and policies",
			Long: `Connects to each server, and looks up a user by name or DN with the user's groups and policies. It
needs no password and changes nothing.

Exit status:
  0  The user can sign in with the correct password.
  1  The user cannot sign in.`,
			Example: "  holdfast admin ldap check ann",
		}, func(ctx context.Context, s *session.Session, args []string) error {
			check, err := admin.CheckLDAP.Call(ctx, s.Client, admin.DirectoryUser{User: args[0]})
			if err == nil {
				err = s.Print(check, func() { printDirectoryCheck(s, check) })
			}
			if err == nil && check.Error != "" {
				return cmdline.ExitStatus(1)
			}
			return err
		}))
}

func printDirectoryCheck(s *session.Session, check *access.DirectoryCheck) {
	printStep := func(step string, lines ...string) {
		if len(lines) == 0 {
			lines = []string{"none"}
		}
		for _, line := range lines {
			fmt.Fprintf(s.Out, "%-12s%s\n", step, display.Printable(line))
			step = ""
		}
	}
	var servers, policies []string
	for _, server := range check.Servers {
		if server.Error == "" {
			servers = append(servers, server.URL+": ok")
		} else {
			servers = append(servers, server.URL+": FAILED: "+server.Error)
		}
	}
	printStep("connection", servers...)
	if u := check.User; u != nil {
		printStep("lookup", u.DN, "signs in as "+display.OrDash(strings.Join(u.Names, " or ")))
	}
	if u := check.User; u != nil && u.Inactive == "" {
		for _, p := range check.Policies {
			policies = append(policies, fmt.Sprintf("%s, from %s %s", p.Name, p.HolderKind, p.Holder))
		}
		for _, p := range check.Restrictions {
			policies = append(policies, fmt.Sprintf("%s (only its Deny statements), from %s %s", p.Name, p.HolderKind, p.Holder))
		}
		printStep("groups", u.Groups...)
		printStep("policies", policies...)
	}
	for _, warning := range check.Warnings {
		printStep("warning", warning)
	}
	if check.Error != "" {
		printStep("result", "cannot sign in. "+check.Error)
	} else {
		printStep("result", "can sign in")
	}
}
