package clustercmd

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/display"
	"holdfast/cli/session"
)

func newMasterKeyCmd(cli *session.CLI) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "master-key",
		Short: "Manage master keys for SSE-S3 and SSE-KMS",
		Long: `Master keys encrypt the per-object keys used for server-side encryption:

  sse-s3       SSE-S3 objects
  aws/s3       SSE-KMS objects whose request specifies no key ID
  other names  SSE-KMS objects whose request specifies that name as the key ID

Master keys are stored encrypted and never leave the cluster. SSE-C does not use them.

A master key cannot be deleted, because its objects would become unreadable. Disable it instead.`,
		Example: `  holdfast admin master-key create payroll
  holdfast admin master-key list
  holdfast admin master-key rotate payroll`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(
		newMasterKeyListCmd(cli),
		newMasterKeyActionCmd(cli, "create", "Create a master key", `Creates a random 256-bit master key. Requests can refer to it as NAME, alias/NAME, or
arn:aws:kms:REGION:ACCOUNT:key/NAME, where REGION is the server's region and ACCOUNT is the ID of
the first account.`),
		newMasterKeyActionCmd(cli, "rotate", "Create a new version of a master key", `Creates a new version of a master key, which is used for new objects. Existing objects keep their
key version and remain readable. Takes effect on all nodes within 5 seconds, or within 5 minutes for
buckets that use bucket keys.`),
		newMasterKeyActionCmd(cli, "disable", "Disable a master key", `Disables a master key. Reads and writes that need it fail with KMS.DisabledException. Takes effect
on all nodes within 5 seconds, or within 5 minutes for buckets that use bucket keys.`),
		newMasterKeyActionCmd(cli, "enable", "Enable a disabled master key", "Enables a disabled master key."),
	)
	return cmd
}

func newMasterKeyListCmd(cli *session.CLI) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the master keys", Long: "Lists the master keys, sorted by name. The keys sse-s3 and aws/s3 are created on first use.",
		Example: "  holdfast admin master-key list\n  holdfast admin master-key list --json | jq -r .master_keys[].name",
		Args:    cobra.NoArgs,
		RunE: cli.WithSession(func(ctx context.Context, s *session.Session, _ []string) error {
			var all struct {
				MasterKeys []admin.MasterKey `json:"master_keys"`
			}
			if err := s.Client.Get(ctx, "master-keys", nil, &all); err != nil {
				return err
			}
			if s.JSON {
				return s.PrintJSON(&all)
			}
			t := display.NewTable("NAME", "STATE", ">VERSIONS", "CREATED", "ROTATED")
			for i := range all.MasterKeys {
				k := &all.MasterKeys[i]
				t.AddRow(k.Name, formatMasterKeyState(k), strconv.Itoa(k.Versions), k.Created.Format(time.DateOnly), k.Rotated.Format(time.DateOnly))
			}
			return t.Write(s.Out)
		}),
	}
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

func newMasterKeyActionCmd(cli *session.CLI, verb, short, long string) *cobra.Command {
	return &cobra.Command{
		Use: verb + " NAME", Short: short, Long: long, Example: "  holdfast admin master-key " + verb + " payroll", Args: cobra.ExactArgs(1),
		RunE: cli.WithSession(func(ctx context.Context, s *session.Session, args []string) error {
			var k admin.MasterKey
			if err := s.Client.Post(ctx, "master-keys/"+verb, url.Values{"name": args}, &k); err != nil {
				return err
			}
			if s.JSON {
				return s.PrintJSON(&k)
			}
			fmt.Fprintf(s.Out, "Master key %s is %s and has %s.\n", k.Name, formatMasterKeyState(&k), display.Plural(k.Versions, "version"))
			return nil
		}),
	}
}
