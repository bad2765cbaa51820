package identitycmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/session"
)

// accessKeyColumns lists the columns of a table of access keys.
var accessKeyColumns = []string{"ACCESS KEY=AccessKeyId", "STATE=Status", "CREATED=CreateDate", "EXPIRES=Expiration", "OWN POLICY=HasPolicy"}

func newAccessKeyCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("key", "Manage users' access keys", "Manages the access keys that users sign requests with. A user can have two keys, so that you can\nrotate them without downtime.",
		`  holdfast admin key create ann
  holdfast admin key disable ann AKIA…`,
		withRootFlag(cli, newIAMListCmd(cli, "list USER", "List a user's keys",
			"Lists the access keys of a user, or of the account's root user with --root. Secret keys are not\nshown. OWN POLICY (HasPolicy in JSON) shows whether the key is further restricted by its own policy.", "key list ann", "ListAccessKeys", []string{"UserName"},
			accessKeyColumns)),
		newKeyCreateCmd(cli),
		withRootFlag(cli, newKeyToggleCmd(cli, "disable", "Inactive", "Disable a key: reject requests signed with it")),
		withRootFlag(cli, newKeyToggleCmd(cli, "enable", "Active", "Enable a disabled key")),
		withRootFlag(cli, newKeyDeleteCmd(cli)))
}

func newKeyDeleteCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "delete USER KEY", Short: "Delete a key", Long: "Deletes an access key. This cannot be undone.",
		Example: "  holdfast admin key delete ann AKIA…",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		if _, _, err := s.Client.CallIAM(ctx, "DeleteAccessKey", url.Values{"UserName": args[:1], "AccessKeyId": args[1:]}); err != nil {
			return err
		}
		done := fmt.Sprintf("User %s no longer has key %s.", args[0], args[1])
		if args[0] == "" {
			done = fmt.Sprintf("Deleted key %s of the root user.", args[1])
		}
		return s.PrintResult(session.IAMFields{"done": done}, "%s", done)
	})
}

func newKeyCreateCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "create USER", Short: "Create and print an access key for a user", Example: "  holdfast admin key create ann",
		Long: "Creates an access key. The secret key is shown only once.",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		_, created, err := s.Client.CallIAM(ctx, "CreateAccessKey", url.Values{"UserName": args})
		if err != nil {
			return err
		}
		return s.PrintResult(session.IAMFields{"user": args[0], "access_key": created["AccessKeyId"], "secret_key": created["SecretAccessKey"]},
			"user        %s\naccess key  %s\nsecret key  %s", args[0], created["AccessKeyId"], created["SecretAccessKey"])
	})
}

func newKeyToggleCmd(cli *session.CLI, verb, status, short string) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: verb + " USER KEY", Short: short, Long: short + ". Takes effect on all nodes within 2 seconds.", Example: "  holdfast admin key " + verb + " ann AKIA…",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		if _, _, err := s.Client.CallIAM(ctx, "UpdateAccessKey", url.Values{"UserName": args[:1], "AccessKeyId": args[1:], "Status": {status}}); err != nil {
			return err
		}
		return s.PrintResult(session.IAMFields{"access_key": args[1], "status": status},
			"Key %s of %s is now %s.", args[1], formatKeyOwner(args[0]), strings.ToLower(status))
	})
}

func newPolicyCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("policy", "Manage policies, which grant permissions to users, groups and roles", `Creates policies from JSON documents in the AWS policy format, and attaches them to users, groups
and roles. Several policies are built in, such as AmazonS3FullAccess and AmazonS3ReadOnlyAccess.
The built-in policies ClusterViewer and ClusterOperator make administrators; only root can attach them.`, `  holdfast admin policy create photos photos.json
  holdfast admin policy attach photos --user ann
  holdfast admin policy attach AmazonS3ReadOnlyAccess --group staff`,
		newIAMListCmd(cli, "list", "List the policies", "Lists the account's policies and the built-in ones.", "policy list", "ListPolicies", nil,
			[]string{"NAME=PolicyName", "ARN=Arn", "ATTACHED=AttachmentCount"}),
		newPolicyCreateCmd(cli), newPolicyShowCmd(cli), newPolicySimulateCmd(cli),
		newPolicyAttachmentCmd(cli, "attach", "Attach a policy to a user, a group or a role", "Attach", "now has"),
		newPolicyAttachmentCmd(cli, "detach", "Detach a policy from a user, a group or a role", "Detach", "no longer has"),
		cli.Command(&cobra.Command{
			Use: "delete NAME", Short: "Delete a policy", Long: "Deletes a policy. Fails if it is still attached to a user, group or role.",
			Example: "  holdfast admin policy delete photos",
		}, func(ctx context.Context, s *session.Session, args []string) error {
			arn, err := resolvePolicyARN(ctx, s, args[0])
			if err == nil {
				err = prunePolicyVersions(ctx, s, arn, 0)
			}
			if err == nil {
				_, _, err = s.Client.CallIAM(ctx, "DeletePolicy", url.Values{"PolicyArn": {arn}})
			}
			if err != nil {
				return err
			}
			return s.PrintResult(session.IAMFields{"deleted": arn}, "Deleted policy %s.", args[0])
		}))
}

func newPolicyCreateCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "create NAME FILE", Short: "Create or update a policy from a JSON file", Example: "  holdfast admin policy create photos photos.json",
		Long: "Creates a policy from a JSON file. If the policy already exists, the file becomes its new default\nversion. Takes effect on all nodes within 2 seconds.",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		document, err := readPolicy(args[1])
		if err != nil {
			return err
		}
		_, created, err := s.Client.CallIAM(ctx, "CreatePolicy", url.Values{"PolicyName": args[:1], "PolicyDocument": {document}})
		if session.HasCode(err, "EntityAlreadyExists") {
			arn := ""
			if arn, err = resolvePolicyARN(ctx, s, args[0]); err == nil {
				// leave room for the default version and the new one
				err = prunePolicyVersions(ctx, s, arn, maxPolicyVersions-2)
			}
			if err == nil {
				_, created, err = s.Client.CallIAM(ctx, "CreatePolicyVersion", url.Values{"PolicyArn": {arn}, "PolicyDocument": {document}, "SetAsDefault": {"true"}})
			}
		}
		if err != nil {
			return err
		}
		return s.PrintResult(created, "Saved policy %s from %s.", args[0], args[1])
	})
}

func newPolicyAttachmentCmd(cli *session.CLI, verb, short, action, resultPhrase string) *cobra.Command {
	cmd := &cobra.Command{
		Use: verb + " NAME --user USER|--group GROUP|--role ROLE", Short: short, Long: short + ". Takes effect on all nodes within 2 seconds.",
		Example: "  holdfast admin policy " + verb + " AmazonS3ReadOnlyAccess --user ann",
	}
	user := cmd.Flags().String("user", "", "`name` of the user, or ldap:DN")
	group := cmd.Flags().String("group", "", "`name` of the group, or ldap:DN")
	role := cmd.Flags().String("role", "", "`name` of the role")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, args []string) error {
		kind, name := "", ""
		for k, n := range map[string]string{"User": *user, "Group": *group, "Role": *role} {
			switch {
			case n != "" && kind != "":
				return errors.New("set only one of --user, --group and --role")
			case n != "":
				kind, name = k, n
			}
		}
		if kind == "" {
			return errors.New("set --user, --group or --role")
		}
		arn, err := resolvePolicyARN(ctx, s, args[0])
		if err != nil {
			return err
		}
		if _, _, err := s.Client.CallIAM(ctx, action+kind+"Policy", url.Values{kind + "Name": {name}, "PolicyArn": {arn}}); err != nil {
			return err
		}
		return s.PrintResult(session.IAMFields{"policy": arn, strings.ToLower(kind): name}, "%s %s %s policy %s.", kind, name, resultPhrase, args[0])
	})
}

// maxPolicyVersions is the maximum number of versions per policy. It matches the AWS limit.
const maxPolicyVersions = 5

// prunePolicyVersions deletes the oldest non-default versions of a policy, keeping at most
// maxVersions of them. The remaining versions are available for rollback.
func prunePolicyVersions(ctx context.Context, s *session.Session, arn string, maxVersions int) error {
	all, _, err := s.Client.CallIAM(ctx, "ListPolicyVersions", url.Values{"PolicyArn": {arn}})
	if err != nil {
		return err
	}
	old := slices.DeleteFunc(all, func(v session.IAMFields) bool { return v["IsDefaultVersion"] == "true" })
	number := func(v session.IAMFields) int {
		n, _ := strconv.Atoi(strings.TrimPrefix(v["VersionId"], "v")) // version IDs have the form "v12"
		return n
	}
	slices.SortFunc(old, func(a, b session.IAMFields) int { return number(a) - number(b) })
	for _, v := range old[:max(0, len(old)-maxVersions)] {
		if _, _, err := s.Client.CallIAM(ctx, "DeletePolicyVersion", url.Values{"PolicyArn": {arn}, "VersionId": {v["VersionId"]}}); err != nil {
			return err
		}
	}
	return nil
}

// resolvePolicyARN returns the ARN of the named policy. If name is already an ARN, it is returned
// unchanged.
func resolvePolicyARN(ctx context.Context, s *session.Session, name string) (string, error) {
	if strings.HasPrefix(name, "arn:") {
		return name, nil
	}
	all, _, err := s.Client.CallIAM(ctx, "ListPolicies", nil)
	if err != nil {
		return "", err
	}
	arn := ""
	for _, p := range all {
		// The account's policy takes precedence over a built-in policy with the same name.
		if p["PolicyName"] == name && (arn == "" || strings.HasPrefix(arn, "arn:aws:iam::aws:")) {
			arn = p["Arn"]
		}
	}
	if arn != "" {
		return arn, nil
	}
	return "", fmt.Errorf(`policy %q does not exist; run "holdfast admin policy list" to see all policies`, name)
}
