package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"holdfast/cluster/operations"
	"holdfast/internal/keyfile"
	"holdfast/internal/secret"
)

// Exit statuses of "holdfast admin secret status" during a rotation. Status 0 means that no
// rotation is in progress.
const (
	exitReadyToFinish exitStatus = 2 // every node has the new secret
	exitRestartNeeded exitStatus = 3 // some nodes still need the new secret
)

func (cli *adminCLI) newSecretCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Rotate the cluster secret",
		Long: `Rotates the secret that all nodes share, without downtime:

  1. Run "holdfast admin secret rotate new.secret". The cluster now accepts both secrets.
  2. Restart the nodes one at a time with the new secret.
  3. Run "holdfast admin secret status" to see which nodes still have the old secret.
  4. Run "holdfast admin secret finish". The cluster now rejects the old secret.

Until step 4, anyone with the old secret can still join the cluster. Stored data is not
re-encrypted.`,
		Example: `  holdfast admin secret rotate new.secret
  holdfast admin secret status
  holdfast admin secret finish`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(cli.newSecretStatusCmd(), cli.newSecretRotateCmd(),
		cli.newSecretEndRotationCmd("finish", "Finish the rotation and reject the old secret", `Finishes the rotation. The cluster then rejects nodes that still have the old secret, and their logs
explain what to do. Fails if any node is unreachable or is still configured with the old secret.

Temporary credentials (STS) remain valid until they expire, which takes at most 36 hours. If the old
secret has leaked, use --end-sessions, because anyone who has the secret can forge temporary
credentials.`,
			"finish even if nodes are unreachable or have the old secret; the cluster rejects them until they restart with the new one"),
		cli.newSecretEndRotationCmd("cancel", "Cancel the rotation and keep the old secret", `Cancels an unfinished rotation. The cluster keeps the old secret and rejects the new one. Fails if
any node is unreachable or is already configured with the new secret.`,
			"cancel even if nodes are unreachable or have the new secret; the cluster rejects them until they restart with the old one"),
	)
	return cmd
}

func (cli *adminCLI) newSecretStatusCmd() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show which secret each node has",
		Long: `Shows the fingerprint of the secret that each node is configured with, and the next step.

Exit status:
  0  The cluster accepts only one secret. You can delete the old one.
  1  The command failed.
  2  All nodes have the new secret. Run "holdfast admin secret finish".
  3  Some nodes still need to be restarted with the new secret.`,
		Example: "  holdfast admin secret status\n  holdfast admin secret status --json | jq -r '.nodes[] | select(.secret != \"new\") | .name'",
		Args:    cobra.NoArgs,
		RunE: cli.withSession(func(ctx context.Context, s *session, _ []string) error {
			var st operations.SecretStatus
			if err := s.client.get(ctx, "secret", nil, &st); err != nil {
				return err
			}
			if err := s.printSecretStatus(&st); err != nil {
				return err
			}
			switch {
			case st.Changing && st.Ready:
				return exitReadyToFinish
			case st.Changing:
				return exitRestartNeeded
			}
			return nil
		}),
	}
}

func (cli *adminCLI) newSecretRotateCmd() *cobra.Command {
	return &cobra.Command{
		Use: "rotate FILE", Short: "Accept a new secret in addition to the current one",
		Long: `Reads the new secret from FILE. If FILE does not exist, it is created with a random secret and mode
0600. Copy the file to every node, and keep a copy in a safe place.

If restarting all nodes takes longer than a week, run the command again. It is safe to repeat.`,
		Example: "  holdfast admin secret rotate new.secret",
		Args:    cobra.ExactArgs(1),
		RunE: cli.withSession(func(ctx context.Context, s *session, args []string) error {
			next, created, err := secret.LoadOrCreate(args[0], rand.Reader)
			if err != nil {
				return err
			}
			text, err := keyfile.ReadLine(args[0])
			if err != nil {
				return err
			}
			var st operations.SecretStatus
			if err := s.client.postSecret(ctx, "secret/rotate", nil, text, &st); err != nil {
				return err
			}
			if !s.json {
				if created {
					fmt.Fprintf(s.out, "Created a new secret in %s.\n", args[0])
				}
				fmt.Fprintf(s.out, "The cluster now accepts the secret in %s (fingerprint %s) and the current one.\n\n", args[0], next.Fingerprint())
			}
			return s.printSecretStatus(&st)
		}),
	}
}

func (cli *adminCLI) newSecretEndRotationCmd(verb, short, long, forceHelp string) *cobra.Command {
	var force, endSessions bool
	cmd := &cobra.Command{
		Use: verb, Short: short, Long: long, Example: "  holdfast admin secret " + verb, Args: cobra.NoArgs,
		RunE: cli.withSession(func(ctx context.Context, s *session, _ []string) error {
			var st operations.SecretStatus
			args := url.Values{"force": {strconv.FormatBool(force)}}
			if endSessions {
				args.Set("end_sessions", "true")
			}
			if err := s.client.post(ctx, "secret/"+verb, args, &st); err != nil {
				return err
			}
			return s.printSecretStatus(&st)
		}),
	}
	boolVar(cmd.Flags(), &force, "force", false, forceHelp)
	if verb == "finish" {
		boolVar(cmd.Flags(), &endSessions, "end-sessions", false, "revoke all temporary credentials (STS) issued so far; use it if the old secret has leaked")
	}
	return cmd
}

func (s *session) printSecretStatus(st *operations.SecretStatus) error {
	if s.json {
		return s.printJSON(st)
	}
	t := newTable("NODE", "SECRET", "FINGERPRINT", "ERROR")
	for i := range st.Nodes {
		n := &st.Nodes[i]
		word := n.Secret
		if !st.Changing && word == operations.SecretNew {
			word = "current"
		}
		t.addRow(n.Name, word, n.Fingerprint, n.Error)
	}
	if err := t.write(s.out); err != nil {
		return err
	}
	fmt.Fprintf(s.out, "\n%s\n", st.Message)
	return nil
}

// postSecret sends a POST request whose body contains a secret. It rejects endpoints that do not
// use HTTPS.
func (c *adminClient) postSecret(ctx context.Context, path string, args url.Values, body string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	return c.tryEndpoints(ctx, func(endpoint *url.URL) error {
		if endpoint.Scheme != "https" {
			return errors.New("secrets can only be sent over HTTPS: set --endpoint to https://HOST:PORT")
		}
		return c.callEndpoint(ctx, endpoint, "POST", path, args, body, result)
	})
}

// exitStatus is an error that sets the command's exit status, so that scripts can distinguish a
// particular outcome from a general failure. No error message is printed for it.
type exitStatus int

func (e exitStatus) Error() string { return "exit status " + strconv.Itoa(int(e)) }
