package keycmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/bucket/customerkey"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/local"
)

// withKeyName is like withKeySession for a command that requires --name. It passes the validated
// name to run.
func withKeyName(cmd *cobra.Command, run func(ctx context.Context, s *keySession, name string) error) *cobra.Command {
	flag := cmd.Flags().String("name", "", "`name` of the key, such as backup-2027 (required)")
	return withKeySession(cmd, func(ctx context.Context, s *keySession) error {
		name := strings.TrimSpace(*flag)
		if name == "" {
			return errors.New("--name is required: specify the name of the key, such as backup-2027")
		}
		if err := customerkey.CheckName(name); err != nil {
			return fmt.Errorf("--name: %w", err)
		}
		return run(ctx, s, name)
	})
}

func newKeyRegisterCmd() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "register s3://BUCKET --name NAME --file FILE",
		Short: "Register an SSE-C key with a bucket",
		Long: `Gives a key a name in one bucket. From then on, every version that is written with the key records
the name. The server stores only a salted fingerprint of the key. Users who can list the bucket's
versions can see which of them share a key.

A key cannot be renamed, and its name must not contain the key. It requires the permission
s3:ManageCustomerKeys.

` + local.KeyFileHelp,
		Example: "  holdfast key register s3://vault --name backup-2027 --file my.key",
	}
	cmdline.PathVar(cmd.Flags(), &file, "file", "", "key `file` (required)")
	return withKeyName(cmd, func(ctx context.Context, s *keySession, name string) error {
		key, err := s.loadKey("file", file)
		if err != nil {
			return err
		}
		if err := customerkey.CheckNameHidesKey(name, key.ExportHeaders); err != nil && !s.isRegistered(ctx, name) {
			return fmt.Errorf("--name: %w", err)
		}
		header, err := keyHeaders(key, nil)
		if err != nil {
			return err
		}
		return s.changeKeys(ctx, url.Values{"register-customer-key": {name}}, header, "Registered "+name+".")
	})
}

func newKeyRetireCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "retire s3://BUCKET --name NAME",
		Short: "Stop writes with a registered key",
		Long: `A retired key still reads existing versions, and they can be rotated to another key. It can no longer
write to the bucket. Only the root user can undo this. It requires the permission
s3:ManageCustomerKeys.`,
		Example: "  holdfast key retire s3://vault --name backup-2026",
	}
	return withKeyName(cmd, func(ctx context.Context, s *keySession, name string) error {
		return s.changeKeys(ctx, url.Values{"retire-customer-key": {name}}, nil, "Retired "+name+". It still opens its versions until you rotate them.")
	})
}

func newKeyReactivateCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reactivate s3://BUCKET --name NAME",
		Short: "Allow writes with a retired key again",
		Long: `Undoes "holdfast key retire". Earlier results of "holdfast key usage --file" no longer hold for the key.
Only the root user of the bucket's account can run this command.`,
		Example: "  holdfast key reactivate s3://vault --name backup-2026",
	}
	return withKeyName(cmd, func(ctx context.Context, s *keySession, name string) error {
		return s.changeKeys(ctx, url.Values{"reactivate-customer-key": {name}}, nil, "Reactivated "+name+".")
	})
}

func newKeyRemoveCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "remove s3://BUCKET --name NAME",
		Short: "Remove a retired, unused key from a bucket",
		Long: `Frees the name and the slot of a retired key. The server first scans the bucket, and rejects the request
if a version or an incomplete upload records the name. Versions without a known key are not counted,
so only "holdfast key usage --file" shows that a key can be destroyed.

A removed key is an unregistered key: the bucket accepts it unless "holdfast key enforce" is on. Only
the root user of the bucket's account can run this command.`,
		Example: "  holdfast key remove s3://vault --name backup-2026",
	}
	cmdline.BoolVar(cmd.Flags(), &force, "force", false, "remove the key even if the bucket then accepts it for writes again")
	return withKeyName(cmd, func(ctx context.Context, s *keySession, name string) error {
		var list customerkey.List
		body, err := s.store.PostSlow(ctx, s.bucket, "", url.Values{"remove-customer-key": {name}, "force": {strconv.FormatBool(force)}}, nil)
		if err := s.decodeResponse(body, err, &list); err != nil {
			return err
		}
		return s.printKeyList(&list, "Removed "+name+".")
	})
}

func newKeyEnforceCmd() *cobra.Command {
	var off bool
	cmd := &cobra.Command{
		Use:   "enforce s3://BUCKET",
		Short: "Accept only registered SSE-C keys for writes to a bucket",
		Long: `Rejects uploads, copies and rotations that use an SSE-C key that is not registered. Stolen credentials
then cannot encrypt objects with an attacker's key, and a mistyped key is noticed immediately. Reads,
and writes without SSE-C, are not affected. It requires the permission s3:ManageCustomerKeys.`,
		Example: `  holdfast key enforce s3://vault
  holdfast key enforce s3://vault --off`,
	}
	cmdline.BoolVar(cmd.Flags(), &off, "off", false, "accept keys that are not registered again")
	return withKeySession(cmd, func(ctx context.Context, s *keySession) error {
		return s.changeKeys(ctx, url.Values{"enforce-customer-keys": {strconv.FormatBool(!off)}}, nil, "")
	})
}

func newKeyListCmd() *cobra.Command {
	return withKeySession(&cobra.Command{
		Use:     "list s3://BUCKET",
		Short:   "List the registered keys of a bucket",
		Long:    "Lists the registered keys, and shows whether the bucket accepts other keys. It requires the permission\ns3:GetEncryptionConfiguration.",
		Example: "  holdfast key list s3://vault",
	}, func(ctx context.Context, s *keySession) error {
		var list customerkey.List
		if err := s.call(ctx, http.MethodGet, url.Values{"customer-keys": {""}}, nil, &list); err != nil {
			return err
		}
		return s.printKeyList(&list, "")
	})
}

// isRegistered reports whether the bucket has a key with the given name, without sending the name.
func (s *keySession) isRegistered(ctx context.Context, name string) bool {
	var list customerkey.List
	return s.call(ctx, http.MethodGet, url.Values{"customer-keys": {""}}, nil, &list) == nil && list.Find(name) != nil
}

func (s *keySession) changeKeys(ctx context.Context, query url.Values, header http.Header, heading string) error {
	var list customerkey.List
	if err := s.call(ctx, http.MethodPost, query, header, &list); err != nil {
		return err
	}
	return s.printKeyList(&list, heading)
}

func (s *keySession) printKeyList(list *customerkey.List, heading string) error {
	if s.json {
		return s.printJSON(list)
	}
	if heading != "" {
		fmt.Fprintln(s.out, heading)
	}
	if len(list.Keys) == 0 && !list.Enforced {
		_, err := fmt.Fprintf(s.out, "%s has no registered keys, and accepts any key.\n", s.location())
		return err
	}
	t := display.NewTable("KEY", "REGISTERED", "RETIRED")
	for _, k := range list.Keys {
		t.AddRow(k.Name, display.Timestamp(k.Registered), display.OptionalTimestamp(k.Retired))
	}
	t.Print(s.out)
	state := "%s also accepts keys that are not registered. To reject them, run: holdfast key enforce %[1]s\n"
	if list.Enforced {
		state = "%s accepts only registered keys.\n"
	}
	_, err := fmt.Fprintf(s.out, state, s.location())
	return err
}
