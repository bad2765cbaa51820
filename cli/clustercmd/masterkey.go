package clustercmd

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
)

func newMasterKeyCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("master-key", "Manage master keys for SSE-S3 and SSE-KMS",
		`Master keys encrypt the per-object keys used for server-side encryption:

  sse-s3       SSE-S3 objects
  aws/s3       SSE-KMS objects whose request specifies no key ID
  other names  SSE-KMS objects whose request specifies that name as the key ID

Master keys are stored encrypted and never leave the cluster. SSE-C does not use them.

A master key cannot be deleted, because its objects would become unreadable. Disable it instead.`,
		`  holdfast admin master-key create payroll
  holdfast admin master-key list
  holdfast admin master-key rotate payroll`,
		newMasterKeyListCmd(cli),
		newMasterKeyActionCmd(cli, admin.CreateMasterKey, "create", "Create a master key", `Creates a random 256-bit master key. Requests can refer to it as NAME, alias/NAME, or
arn:aws:kms:REGION:ACCOUNT:key/NAME, where REGION is the server's region and ACCOUNT is the ID of
the first account.`),
		newMasterKeyActionCmd(cli, admin.RotateMasterKey, "rotate", "Create a new version of a master key", `Creates a new version of a master key, which is used for new objects. Existing objects keep their
key version and remain readable. Takes effect on all nodes within 5 seconds, or within 5 minutes for
buckets that use bucket keys.`),
		newMasterKeyActionCmd(cli, admin.DisableMasterKey, "disable", "Disable a master key", `Disables a master key. Reads and writes that need it fail with KMS.DisabledException. Takes effect
on all nodes within 5 seconds, or within 5 minutes for buckets that use bucket keys.`),
		newMasterKeyActionCmd(cli, admin.EnableMasterKey, "enable", "Enable a disabled master key", "Enables a disabled master key."))
}

func newMasterKeyListCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "list", Short: "List the master keys", Long: "Lists the master keys, sorted by name. The keys sse-s3 and aws/s3 are created on first use.",
		Example: "  holdfast admin master-key list\n  holdfast admin master-key list --json | jq -r .master_keys[].name",
	}, func(ctx context.Context, s *session.Session, _ []string) error {
		return session.Show(ctx, s, admin.ListMasterKeys, admin.None{}, func(w *display.Screen, all admin.MasterKeyList) {
			t := display.NewTable("NAME", "STATE", ">VERSIONS", "CREATED", "ROTATED")
			for _, k := range all.MasterKeys {
				t.AddRow(k.Name, formatMasterKeyState(&k), strconv.Itoa(k.Versions), k.Created.Format(time.DateOnly), k.Rotated.Format(time.DateOnly))
			}
			t.Print(w)
		})
	})
}

func formatMasterKeyState(k *admin.MasterKey) string {
	switch {
	case k.Damaged != "":
		return "DAMAGED: " + k.Damaged
	case !k.Enabled:
		return "DISABLED"
	}
	return "enabled"
}

func newMasterKeyActionCmd(cli *session.CLI, e admin.Endpoint[admin.NameRef, admin.MasterKey], verb, short, long string) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: verb + " NAME", Short: short, Long: long, Example: "  holdfast admin master-key " + verb + " payroll",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		return session.Report(ctx, s, e, admin.NameRef{Name: args[0]}, func(k admin.MasterKey) string {
			return fmt.Sprintf("Master key %s is %s and has %s.", k.Name, formatMasterKeyState(&k), display.Plural(k.Versions, "version"))
		})
	})
}
