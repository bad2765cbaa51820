package identitycmd

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/identity/access"
)

// newIAMActionCmd returns a command that calls one IAM action. Each positional argument is sent as
// the corresponding IAM parameter in paramNames. On success, the command formats successFormat with
// the same arguments and prints the result.
func newIAMActionCmd(cli *session.CLI, use, short, long, example, action, successFormat string, paramNames ...string) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: use, Short: short, Long: long, Example: "  holdfast admin " + example,
	}, func(ctx context.Context, s *session.Session, args []string) error {
		form, values := url.Values{}, make([]any, len(args))
		for i, p := range paramNames {
			form.Set(p, args[i])
			values[i] = args[i]
		}
		if _, _, err := s.Client.CallIAM(ctx, action, form); err != nil {
			return err
		}
		return s.PrintResult(session.IAMFields{"done": fmt.Sprintf(successFormat, values...)}, successFormat, values...)
	})
}

// newIAMListCmd returns a command that calls an IAM list action and prints one table row per
// result. See iamTable for the format of columns.
func newIAMListCmd(cli *session.CLI, use, short, long, example, action string, paramNames, columns []string) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: use, Short: short, Long: long, Example: "  holdfast admin " + example,
	}, func(ctx context.Context, s *session.Session, args []string) error {
		form := url.Values{}
		for i, p := range paramNames {
			form.Set(p, args[i])
		}
		members, _, err := s.Client.CallIAM(ctx, action, form)
		if err != nil {
			return err
		}
		return s.Print(append([]session.IAMFields{}, members...), func() { iamTable(members, columns).Print(s.Out) })
	})
}

// iamTable returns a table with one row per member. Each element of columns has the form
// "HEADER=XMLElement".
func iamTable(members []session.IAMFields, columns []string) *display.Table {
	heads, elements := make([]string, len(columns)), make([]string, len(columns))
	for i, c := range columns {
		heads[i], elements[i], _ = strings.Cut(c, "=")
	}
	t := display.NewTable(heads...)
	for _, m := range members {
		cells := make([]string, len(elements))
		for i, e := range elements {
			cells[i] = display.OrDash(m[e])
		}
		t.AddRow(cells...)
	}
	return t
}

func newUserCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("user", "Manage users", `Manages the users of the account that your credentials belong to. A new user has no permissions
until you attach a policy or add the user to a group. You can also manage users with AWS tools,
through the IAM API on the S3 endpoint.`, `  holdfast admin user create ann
  holdfast admin key create ann
  holdfast admin policy attach AmazonS3ReadOnlyAccess --user ann`,
		newIAMListCmd(cli, "list", "List the users", "Lists the users by name. INACTIVE is the reason why a directory user has no access.", "user list",
			"ListUsers", nil, []string{"NAME=UserName", "ARN=Arn", "CREATED=CreateDate", "INACTIVE=Inactive"}),
		newIAMActionCmd(cli, "create NAME", "Create a user", "Creates a user with no access keys and no permissions.",
			"user create ann", "CreateUser", "Created user %s with no access keys and no permissions.", "UserName"),
		newUserShowCmd(cli), newUserDisableCmd(cli), newUserEnableCmd(cli),
		newIAMDeleteCmd(cli, "user", "ann", "User", `Deletes a user. Fails if the user still has access keys, policies or group memberships, unless you
use --force to remove them first. Objects that the user uploaded are kept.`, "remove the user's keys, policies and group memberships first", userDependencies))
}

// newIAMDeleteCmd returns a command that deletes a user or a role.
func newIAMDeleteCmd(cli *session.CLI, noun, example, kind, long, forceHelp string, deps []iamDependency) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a " + noun, Long: long, Example: "  holdfast admin " + noun + " delete " + example + " --force",
	}
	force := cmdline.Bool(cmd, "force", forceHelp)
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		if *force {
			if err := removeDependencies(ctx, s, kind+"Name", args[0], deps); err != nil {
				return err
			}
		}
		if _, _, err := s.Client.CallIAM(ctx, "Delete"+kind, url.Values{kind + "Name": args}); err != nil {
			return err
		}
		return s.PrintResult(session.IAMFields{"deleted": args[0]}, "Deleted %s %s.", noun, args[0])
	})
}

// iamDependency describes a kind of resource that must be removed before a user or role can be
// deleted. listAction is the IAM action that lists these resources, and idElement is the XML
// element that holds each identifier. removeAction is the IAM action that removes a resource, and
// idParam is its parameter for the identifier.
type iamDependency struct{ listAction, idElement, removeAction, idParam string }

var (
	userDependencies = []iamDependency{
		{"ListAccessKeys", "AccessKeyId", "DeleteAccessKey", "AccessKeyId"},
		{"ListAttachedUserPolicies", "PolicyArn", "DetachUserPolicy", "PolicyArn"},
		{"ListUserPolicies", "member", "DeleteUserPolicy", "PolicyName"},
		{"ListGroupsForUser", "GroupName", "RemoveUserFromGroup", "GroupName"},
	}
	roleDependencies = []iamDependency{
		{"ListAttachedRolePolicies", "PolicyArn", "DetachRolePolicy", "PolicyArn"},
		{"ListRolePolicies", "member", "DeleteRolePolicy", "PolicyName"},
	}
)

// removeDependencies removes all resources that block the deletion of a user or role. nameParam is
// the IAM parameter that holds the name: "UserName" or "RoleName".
func removeDependencies(ctx context.Context, s *session.Session, nameParam, name string, deps []iamDependency) error {
	for _, dep := range deps {
		if dep.removeAction == "RemoveUserFromGroup" && access.IsDirectoryName(name) {
			continue // memberships in the directory do not block the deletion
		}
		members, _, err := s.Client.CallIAM(ctx, dep.listAction, url.Values{nameParam: {name}})
		if err != nil {
			return err
		}
		for _, m := range members {
			if _, _, err := s.Client.CallIAM(ctx, dep.removeAction, url.Values{nameParam: {name}, dep.idParam: {m[dep.idElement]}}); err != nil {
				return err
			}
		}
	}
	return nil
}

func newGroupCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("group", "Manage groups of users", "Manages groups and their members. Users inherit the permissions of their groups.", `  holdfast admin group create staff
  holdfast admin group add staff ann
  holdfast admin policy attach AmazonS3FullAccess --group staff`,
		newIAMListCmd(cli, "list", "List the groups", "Lists the groups by name. The members of a group that \"mc admin group disable\" has disabled have\nno permissions.", "group list",
			"ListGroups", nil, []string{"NAME=GroupName", "ARN=Arn", "CREATED=CreateDate", "DISABLED=Disabled"}),
		newIAMListCmd(cli, "show NAME", "List the users in a group", "Lists the users in a group.",
			"group show staff", "GetGroup", []string{"GroupName"}, []string{"USER=UserName", "ARN=Arn"}),
		newIAMActionCmd(cli, "create NAME", "Create a group", "Creates a group with no members and no permissions.",
			"group create staff", "CreateGroup", "Created group %s.", "GroupName"),
		newIAMActionCmd(cli, "delete NAME", "Delete a group", "Deletes a group. Fails if the group still has members or policies.",
			"group delete staff", "DeleteGroup", "Deleted group %s.", "GroupName"),
		newIAMActionCmd(cli, "add GROUP USER", "Add a user to a group", "Adds a user to a group. The user gains the group's permissions within 2 seconds.",
			"group add staff ann", "AddUserToGroup", "Group %s now has user %s.", "GroupName", "UserName"),
		newIAMActionCmd(cli, "remove GROUP USER", "Remove a user from a group",
			"Removes a user from a group. The user loses the group's permissions within 2 seconds.",
			"group remove staff ann", "RemoveUserFromGroup", "Group %s no longer has user %s.", "GroupName", "UserName"))
}
