package exchangecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/session"
	"holdfast/exchange/targets"
	"holdfast/internal/plaintext"
)

func newReplicationCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("replication", "Replicate buckets to another store", `Replicates buckets to another Holdfast cluster or any other S3 store:

  1. If the destination is a Holdfast cluster, register this cluster there:
     "holdfast admin replication source add".
  2. Add the destination as a target: "holdfast admin replication target add".
  3. Enable versioning on both buckets.
  4. Set the bucket's replication rules, using its owner's credentials:
     "aws s3api put-bucket-replication".

A rule specifies the target and the destination bucket with the ARN arn:aws:s3::TARGET:BUCKET. If
there is only one target, you can also use arn:aws:s3:::BUCKET.`,
		`  holdfast admin replication target add dr --url https://dr.example.com:9000 --target-credentials dr.env --target-ca dr-ca.pem
  holdfast admin replication status`,
		newReplicationSourceCmd(cli), newReplicationTargetCmd(cli), newReplicationStatusCmd(cli))
}

func newReplicationTargetCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("target", "Add, test and remove replication targets", "Adds, tests and removes the stores that buckets are replicated to.",
		"  holdfast admin replication target test dr", newReplicationTargetAddCmd(cli),
		newTargetTestCmd(cli), newTargetAllowCmd(cli), newTargetDenyCmd(cli), newTargetRemoveCmd(cli))
}

func newReplicationTargetAddCmd(cli *session.CLI) *cobra.Command {
	t := admin.TargetSpec{Kind: targets.S3}
	var files targetFiles
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Add or replace a replication target",
		Long: `Saves the URL and credentials of a store to replicate to. An existing target with the same name is
replaced and keeps its backlog.

The credentials file must have mode 0600 and contain an access key and a secret key, for example as
AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=... lines. For a Holdfast cluster, generate it there
with "holdfast admin replication source add". For any other store, the key needs the permissions
s3:ListBucket, s3:PutObject, s3:PutObjectTagging and s3:DeleteObject.

With --replicate-sse-c, a Holdfast target also receives SSE-C objects and their key rotations,
including those that were skipped earlier. Neither cluster needs the keys. Repeat the flag whenever
you replace the target.`,
		Example: "  holdfast admin replication target add dr --url https://dr.example.com:9000 --target-credentials dr.env --target-ca dr-ca.pem",
	}
	cmd.Flags().StringVar(&t.URL, "url", "", "`URL` of the store, for example https://dr.example.com:9000")
	cmd.Flags().StringVar(&t.Region, "target-region", "", "region of the store, for example eu-west-1 (default: this cluster's region)")
	cmdline.BoolVar(cmd.Flags(), &t.AllowHTTP, "allow-http", false, "allow an http:// URL; objects are sent unencrypted")
	cmdline.BoolVar(cmd.Flags(), &t.ReplicateSSEC, "replicate-sse-c", false, "send SSE-C objects to a Holdfast cluster as ciphertext")
	cmdline.PathVar(cmd.Flags(), &files.credentials, "target-credentials", "", "`file` with an access key and secret key of the store, mode 0600")
	cmdline.PathVar(cmd.Flags(), &files.ca, "target-ca", "", "PEM `file` with the store's CA certificates (default: the system CAs)")
	cmdline.RequireFlags(cmd, "url", "target-credentials")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		return addTarget(ctx, s, args[0], t, files, func(added *targets.Status) string {
			return fmt.Sprintf("Added replication target %s. In replication rules, refer to its buckets as %s. To test it, run: holdfast admin replication target test %s",
				added.Name, added.ARN, plaintext.ShellWord(added.Name, "NAME"))
		})
	})
}
