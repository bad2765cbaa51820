// Package keycmd implements "holdfast key", which generates, registers and rotates SSE-C keys
// through the S3 API.
package keycmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"holdfast/cli/local"
	"holdfast/cli/session"
)

// BackupFunc writes a metadata backup and waits until it is complete.
type BackupFunc func(context.Context, *session.Session) error

// NewKeyCmd returns "holdfast key".
func NewKeyCmd(backUp BackupFunc) *cobra.Command {
	key := &cobra.Command{
		Use:   "key",
		Short: "Generate, register and rotate SSE-C keys",
		Example: `  holdfast key new
  holdfast key register s3://vault --name backup-2027 --file new.key
  holdfast key rotate s3://vault --old my.key --new new.key
  holdfast key usage s3://vault --file my.key`,
	}
	key.AddCommand(&cobra.Command{
		Use:   "new",
		Short: "Generate an SSE-C key and print it with its MD5 digest",
		Long: `Prints a random 256-bit key and its MD5 digest, base64-encoded for use in these S3 headers:

  x-amz-server-side-encryption-customer-algorithm: AES256
  x-amz-server-side-encryption-customer-key:       the key
  x-amz-server-side-encryption-customer-key-MD5:   the MD5 digest

Holdfast does not store the key. If you lose it, objects encrypted with it cannot be recovered.`,
		Example: `  holdfast key new
  # 32 raw bytes, for aws s3 cp --sse-c-key fileb://my.key
  [ -e my.key ] || (umask 077; holdfast key new | awk '/^key/ {print $2}' | base64 -d > my.key)`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			k, sum := local.NewCustomerKey()
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "key  %s\nMD5  %s\n", k, sum)
			return err
		},
	})
	key.AddCommand(newKeyRegisterCmd(), newKeyListCmd(), newKeyEnforceCmd(), newKeyLabelCmd(), newKeyRotateCmd(), newKeyRetireCmd(),
		newKeyUsageCmd(backUp), newKeyReactivateCmd(), newKeyRemoveCmd())
	return key
}
