package exchangecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/exchange/importer"
)

func newImportUsersCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use: "users SOURCE", Short: "Copy users, groups, policies and access keys from Holdfast or MinIO",
		Long: `Copies users, groups, policies and access keys, including the secret keys, so that clients only need
to change their endpoint. Users, groups and policies that already exist in this cluster are not
modified, and their permissions are not granted to imported users. An existing user with the same
name is treated as the same user only if one of the secret keys matches. The output lists anything
that cannot be copied, with the reason.

From Holdfast, accounts, roles and identity providers are also copied. The source must be configured
with its root credentials and an https:// URL. Run the command again to pick up later changes: until
the switch, previously copied users and policies are updated from the source. Deletions are not
copied, so delete those users here yourself. Access keys that no longer exist at the source are
listed in the output and remain valid until you delete them.

From MinIO, each service account becomes an access key with the same restrictions. Until the switch,
running the command again also copies changes and deletions. It changes only what it imported from
this source, and keeps the users, keys and policies that were created in this cluster.

The source's root user is not copied. To copy its additional access keys or service accounts, pass
its name to --root. They become keys of a user with that name, who can access all buckets but has no
administrative permissions.`,
		Example: "  holdfast admin import users old\n  holdfast admin import users old --root minioadmin",
	}
	root := cmd.Flags().String("root", "", "`name` of the source's root user (MINIO_ROOT_USER)")
	dryRun := cmdline.Bool(cmd, "dry-run", "show what would change, without changing it (MinIO only)")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		endpoint := admin.ImportUsers
		if *dryRun {
			endpoint = admin.PlanUserImport
		}
		u, err := endpoint.Call(ctx, s.Client, admin.SourceUsers{Source: args[0], Root: *root})
		switch {
		case err != nil:
			return err
		case u == nil:
			return errors.New("--dry-run requires a MinIO source")
		}
		return s.Print(u, func() { printImportedUsers(s.Out, u, *dryRun) })
	})
}

// printImportedUsers prints the result of a user import or dry run.
func printImportedUsers(w io.Writer, u *importer.ImportedUsers, dryRun bool) {
	summary, heading := "Copied %s. %d already existed.\n", "Applied these changes from the source:"
	if dryRun {
		summary, heading = "Importing the users would copy %s. %d already exist.\n", "It would apply these changes from the source:"
	}
	fmt.Fprintf(w, summary, formatImportedCounts(u), u.Kept)
	for _, text := range u.Notes {
		if !slices.Contains(u.Blockers, text) {
			fmt.Fprintf(w, "- %s\n", display.Printable(text))
		}
	}
	printList := func(heading string, items []string) {
		if len(items) > 0 {
			fmt.Fprintln(w, heading)
		}
		for _, text := range items {
			fmt.Fprintf(w, "- %s\n", display.Printable(text))
		}
	}
	printList(heading, u.Changes)
	printList("The switch requires --force until these differences are fixed:", u.Blockers)
}

// formatImportedCounts summarizes the number of imported IAM entities. Counts of accounts, roles
// and identity providers are omitted if they are zero, because these entities exist only when the
// source is another Holdfast cluster.
func formatImportedCounts(imported *importer.ImportedUsers) string {
	var more []string
	for _, m := range []struct {
		n    int
		what string
	}{{imported.Accounts, "account"}, {imported.Roles, "role"}, {imported.Providers, "identity provider"}} {
		if m.n > 0 {
			more = append(more, display.Plural(m.n, m.what)+", ")
		}
	}
	return strings.Join(more, "") + fmt.Sprintf("%s, %s, %s and %s", display.Plural(imported.Users, "user"),
		display.Plural(imported.Groups, "group"), formatPolicyCount(imported.Policies), display.Plural(imported.AccessKeys, "access key"))
}

func formatPolicyCount(n int) string {
	if n == 1 {
		return "1 policy"
	}
	return strconv.Itoa(n) + " policies"
}
