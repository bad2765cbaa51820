package clustercmd

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/internal/keyfile"
	"holdfast/internal/secret"
)

// Exit statuses of "holdfast admin secret status" during a rotation. Status 0 means that no
// rotation is in progress.
const (
	ExitReadyToFinish cmdline.ExitStatus = 2 // every node has the new secret
	ExitRestartNeeded cmdline.ExitStatus = 3 // some nodes still need the new secret
)

func newSecretCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("secret", "Rotate the cluster secret",
		`Rotates the secret that all nodes share, without downtime:

  1. Run "holdfast admin secret rotate new.secret". The cluster now accepts both secrets.
  2. Restart the nodes one at a time with the new secret.
  3. Run "holdfast admin secret status" to see which nodes still have the old secret.
  4. Run "holdfast admin secret finish". The cluster now rejects the old secret.

Until step 4, anyone with the old secret can still join the cluster. Stored data is not
re-encrypted.`,
		`  holdfast admin secret rotate new.secret
  holdfast admin secret status
  holdfast admin secret finish`,
		newSecretStatusCmd(cli), newSecretRotateCmd(cli),
		newSecretFinishCmd(cli), newSecretCancelCmd(cli))
}

func newSecretStatusCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "status", Short: "Show which secret each node has",
		Long: `Shows the fingerprint of the secret that each node is configured with, and the next step.

Exit status:
  0  The cluster accepts only one secret. You can delete the old one.
  1  The command failed.
  2  All nodes have the new secret. Run "holdfast admin secret finish".
  3  Some nodes still need to be restarted with the new secret.`,
		Example: "  holdfast admin secret status\n  holdfast admin secret status --json | jq -r '.nodes[] | select(.secret != \"new\") | .name'",
	}, func(ctx context.Context, s *session.Session, _ []string) error {
		st, err := admin.GetSecretStatus.Call(ctx, s.Client, admin.None{})
		if err != nil {
			return err
		}
		if err := s.Print(&st, func() { printSecretStatus(s.Out, st) }); err != nil {
			return err
		}
		switch {
		case st.Changing && st.Ready:
			return ExitReadyToFinish
		case st.Changing:
			return ExitRestartNeeded
		}
		return nil
	})
}

func newSecretRotateCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "rotate FILE", Short: "Accept a new secret in addition to the current one",
		Long: `Reads the new secret from FILE. If FILE does not exist, it is created with a random secret and mode
0600. Copy the file to every node, and keep a copy in a safe place.

If restarting all nodes takes longer than a week, run the command again. It is safe to repeat.`,
		Example: "  holdfast admin secret rotate new.secret",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		next, created, err := secret.LoadOrCreate(args[0], rand.Reader)
		if err != nil {
			return err
		}
		text, err := keyfile.ReadLine(args[0])
		if err != nil {
			return err
		}
		return session.Show(ctx, s, admin.RotateSecret, admin.NewSecret{Text: text}, func(w *display.Screen, st operations.SecretStatus) {
			if created {
				fmt.Fprintf(w, "Created a new secret in %s.\n", args[0])
			}
			fmt.Fprintf(w, "The cluster now accepts the secret in %s (fingerprint %s) and the current one.\n\n", args[0], next.Fingerprint())
			printSecretStatus(w, st)
		})
	})
}

func newSecretFinishCmd(cli *session.CLI) *cobra.Command {
	var finish admin.RotationFinish
	cmd := &cobra.Command{
		Use: "finish", Short: "Finish the rotation and reject the old secret", Example: "  holdfast admin secret finish",
		Long: `Finishes the rotation. The cluster then rejects nodes that still have the old secret, and their logs
explain what to do. Fails if any node is unreachable or is still configured with the old secret.

Temporary credentials (STS) remain valid until they expire, which takes at most 36 hours. If the old
secret has leaked, use --end-sessions, because anyone who has the secret can forge temporary
credentials.`,
	}
	cmdline.BoolVar(cmd.Flags(), &finish.Force, "force", false, "finish even if nodes are unreachable or have the old secret; the cluster rejects them until they restart with the new one")
	cmdline.BoolVar(cmd.Flags(), &finish.EndSessions, "end-sessions", false, "revoke all temporary credentials (STS) issued so far; use it if the old secret has leaked")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		return session.Show(ctx, s, admin.FinishSecretRotation, finish, printSecretStatus)
	})
}

func newSecretCancelCmd(cli *session.CLI) *cobra.Command {
	var cancel admin.RotationCancel
	cmd := &cobra.Command{
		Use: "cancel", Short: "Cancel the rotation and keep the old secret", Example: "  holdfast admin secret cancel",
		Long: `Cancels an unfinished rotation. The cluster keeps the old secret and rejects the new one. Fails if
any node is unreachable or is already configured with the new secret.`,
	}
	cmdline.BoolVar(cmd.Flags(), &cancel.Force, "force", false, "cancel even if nodes are unreachable or have the new secret; the cluster rejects them until they restart with the old one")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		return session.Show(ctx, s, admin.CancelSecretRotation, cancel, printSecretStatus)
	})
}

func printSecretStatus(w *display.Screen, st operations.SecretStatus) {
	t := display.NewTable("NODE", "SECRET", "FINGERPRINT", "ERROR")
	for i := range st.Nodes {
		n := &st.Nodes[i]
		word := n.Secret
		if !st.Changing && word == operations.SecretNew {
			word = "current"
		}
		t.AddRow(n.Name, word, n.Fingerprint, n.Error)
	}
	t.Print(w)
	fmt.Fprintf(w, "\n%s\n", st.Message)
}
