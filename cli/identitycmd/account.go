package identitycmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
)

func newAccountCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("account", "Manage accounts, which isolate buckets, users and policies",
		`An account owns buckets and has its own users, groups, roles and policies. Accounts are isolated
from each other.

The server's root credentials belong to the first account, and these commands require them. Every
other account has its own root user, who has full access within that account and none outside it.`,
		`  holdfast admin account create research --email research@example.com
  holdfast admin account list
  holdfast admin account disable research`,
		newAccountListCmd(cli), newAccountCreateCmd(cli), newAccountNewKeyCmd(cli), newAccountEmailCmd(cli),
		newAccountToggleCmd(cli, "disable", "Disable an account: reject all requests with its keys and sessions", true),
		newAccountToggleCmd(cli, "enable", "Enable a disabled account", false), newAccountDeleteCmd(cli))
}

func newAccountListCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "list", Short: "List the accounts", Long: "Lists all accounts. The first account is listed first; the others are sorted by name.",
		Example: "  holdfast admin account list\n  holdfast admin account list --json | jq -r .accounts[].name",
	}, func(ctx context.Context, s *session.Session, _ []string) error {
		return session.Show(ctx, s, admin.ListAccounts, admin.None{}, func(w *display.Screen, all admin.AccountList) {
			t := display.NewTable("NAME", "ID", "E-MAIL", "CREATED", "STATE")
			for _, a := range all.Accounts {
				created := "-"
				if !a.Created.IsZero() {
					created = a.Created.Format(time.DateOnly)
				}
				t.AddRow(a.Name, a.ID, display.OrDash(a.Email), created, formatAccountState(a))
			}
			t.Print(w)
		})
	})
}

func newAccountCreateCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an account and print its root credentials",
		Long: `Creates an account and an access key for its root user. The secret key is shown only once. If you
lose it, create a new key with "holdfast admin account new-key".`,
		Example: `  holdfast admin account create research
  holdfast admin account create research --email research@example.com
  holdfast admin account create moved --id 123456789012`,
	}
	email := cmd.Flags().String("email", "", "e-mail `address` that ACLs can use to refer to the account")
	id := cmd.Flags().String("id", "", "12-digit account ID, to preserve the ID of a migrated account (default: random)")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.CreateAccount, admin.AccountSpec{Name: args[0], Email: *email, ID: *id}, formatRootKey)
	})
}

func newAccountNewKeyCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "new-key ACCOUNT", Short: "Create and print a new access key for an account's root user",
		Long:    `Creates an access key for the root user of an account. Existing keys stay valid. The secret key is shown only once.`,
		Example: "  holdfast admin account new-key research",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.CreateRootKey, admin.NameRef{Name: args[0]}, formatRootKey)
	})
}

func formatRootKey(a admin.NewAccount) string {
	return fmt.Sprintf("account       %s\naccount ID    %s\ncanonical ID  %s\naccess key    %s\nsecret key    %s",
		a.Name, a.ID, a.Canonical, a.AccessKey, a.SecretKey)
}

func newAccountEmailCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "email ACCOUNT ADDRESS", Short: "Set an account's e-mail address",
		Long:    `Sets the e-mail address that ACLs can use to refer to the account. Use "" to remove it.`,
		Example: "  holdfast admin account email research research@example.com",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.UpdateAccount, admin.AccountUpdate{Name: args[0], Email: &args[1]}, formatAccount)
	})
}

func newAccountToggleCmd(cli *session.CLI, use, short string, disabled bool) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: use + " ACCOUNT", Short: short, Long: short + ". Takes effect on all nodes within 2 seconds. The account's buckets are not affected.",
		Example: "  holdfast admin account " + use + " research",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, admin.UpdateAccount, admin.AccountUpdate{Name: args[0], Disabled: &disabled}, formatAccount)
	})
}

func formatAccount(a admin.Account) string {
	return fmt.Sprintf("Account %s (%s) is %s. E-mail address: %s.", a.Name, a.ID, formatAccountState(a), display.OrDash(a.Email))
}

func formatAccountState(a admin.Account) string {
	if a.Disabled {
		return "DISABLED"
	}
	return "enabled"
}

func newAccountDeleteCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "delete ACCOUNT", Short: "Delete an empty account",
		Long:    "Deletes an account and its root user's keys. Fails if the account still has buckets, users, groups, roles or policies.",
		Example: "  holdfast admin account delete research",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		err := session.Report(ctx, s, admin.DeleteAccount, admin.NameRef{Name: args[0]}, func(a admin.Account) string {
			return fmt.Sprintf("Deleted account %s (%s).", a.Name, a.ID)
		})
		if session.IsNotFound(err) {
			return fmt.Errorf(`%w; run "holdfast admin account list" to see all accounts`, err)
		}
		return err
	})
}
