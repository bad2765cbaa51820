package main

import (
	"context"
	"net/url"

	"github.com/spf13/cobra"

	"holdfast/exchange/targets"
	"holdfast/internal/shell"
)

func (f *adminFlags) newReplication() *cobra.Command {
	return family("replication", "Replicate buckets to another store", `Replicates buckets to another Holdfast cluster, or to any other S3 store:

  1. If the other store is a Holdfast cluster, name this one there: "holdfast admin replication source add".
  2. Add the other store as a target: "holdfast admin replication target add".
  3. Switch versioning on for both buckets.
  4. Put the replication rules of the bucket, with its owner's credentials: "aws s3api put-bucket-replication".

A rule names the target and the bucket there by the ARN arn:aws:s3::TARGET:BUCKET. If there is only one target, arn:aws:s3:::BUCKET will do.`,
		`  holdfast admin replication target add dr --url https://dr.example.com:9000 --target-credentials dr.env --target-ca dr-ca.pem
  holdfast admin replication status`,
		f.newReplicationSource(), f.newReplicationTarget(), f.newReplicationStatus())
}

func (f *adminFlags) newReplicationTarget() *cobra.Command {
	return family("target", "Add, test and remove the stores that buckets are replicated to", "Adds, tests and removes the stores that buckets are replicated to.",
		"  holdfast admin replication target test dr", f.newStoreAdd(), f.newTargetTest(), f.newTargetAllow(), f.newTargetDeny(), f.newTargetRemove())
}

func (f *adminFlags) newStoreAdd() *cobra.Command {
	t := targets.Target{Kind: targets.S3}
	var files targetFiles
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Add or replace a store",
		Long: `Stores the address and the credentials of another store. One of the same name is replaced, and keeps what waits for it.

The credentials file has an access key and its secret key, for example as AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=..., and mode
0600. Another Holdfast cluster makes them by "holdfast admin replication source add". In any other store, the key must be allowed s3:ListBucket,
s3:PutObject, s3:PutObjectTagging and s3:DeleteObject.`,
		Example: "  holdfast admin replication target add dr --url https://dr.example.com:9000 --target-credentials dr.env --target-ca dr-ca.pem", Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			body, err := files.body(&t)
			if err != nil {
				return err
			}
			q := url.Values{"target": args, "kind": {t.Kind}}
			if t.Region != "" {
				q.Set("region", t.Region)
			}
			if t.AllowHTTP { // Send it only when set, because 0.2.0 nodes do not support this parameter.
				q.Set("allow_http", "true")
			}
			var added targets.Status
			if err := s.client.sendSecret(ctx, "targets/add", q, string(body), &added); err != nil {
				return err
			}
			return s.tell(&added, "Added the store %s. Rules name a bucket there by the ARN %s. To test it, run: holdfast admin replication target test %s", added.Name, added.ARN, shell.Word(added.Name, "NAME"))
		}),
	}
	cmd.Flags().StringVar(&t.URL, "url", "", "`address` of the store, for example https://dr.example.com:9000")
	cmd.Flags().StringVar(&t.Region, "target-region", "", "region of the store, for example eu-west-1 (default: that of this cluster)")
	boolVar(cmd.Flags(), &t.AllowHTTP, "allow-http", false, "accept an http:// address: objects travel in clear text")
	pathVar(cmd.Flags(), &files.credentials, "target-credentials", "", "`file` with an access key and secret key of the store, mode 0600")
	pathVar(cmd.Flags(), &files.ca, "target-ca", "", "PEM `file` with the CA certificates of the store (default: the system's)")
	for _, name := range []string{"url", "target-credentials"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmd
}
