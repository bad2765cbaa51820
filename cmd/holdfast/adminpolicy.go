package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

func (f *adminFlags) newAccessKey() *cobra.Command {
	return family("key", "Manage users' access keys", "Manages the access keys that users sign requests with. A user can have two keys, so that you can\nrotate them without downtime.",
		`  holdfast admin key create ann
  holdfast admin key disable ann AKIA…`,
		f.orRoot(f.newIAMList("list USER", "List a user's keys", "Lists the access keys of a user, or of the account's root user with --root. Secret keys are not\nshown. OWN POLICY (HasPolicy in JSON) shows whether the key is further restricted by its own policy.", "key list ann", "ListAccessKeys", []string{"UserName"},
			[]string{"ACCESS KEY=AccessKeyId", "STATE=Status", "CREATED=CreateDate", "EXPIRES=Expiration", "OWN POLICY=HasPolicy"})),
		f.newKeyCreate(),
		f.orRoot(f.newKeySwitch("disable", "Inactive", "Disable a key: reject requests signed with it")),
		f.orRoot(f.newKeySwitch("enable", "Active", "Enable a disabled key")),
		f.orRoot(f.newKeyDelete()))
}

func (f *adminFlags) newKeyDelete() *cobra.Command {
	return &cobra.Command{
		Use: "delete USER KEY", Short: "Delete a key", Long: "Deletes an access key. This cannot be undone.",
		Example: "  holdfast admin key delete ann AKIA…", Args: cobra.ExactArgs(2),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			if _, _, err := s.client.iam(ctx, "DeleteAccessKey", url.Values{"UserName": args[:1], "AccessKeyId": args[1:]}); err != nil {
				return err
			}
			done := fmt.Sprintf("User %s no longer has key %s.", args[0], args[1])
			if args[0] == "" {
				done = fmt.Sprintf("Deleted key %s of the root user.", args[1])
			}
			return s.tell(fields{"done": done}, "%s", done)
		}),
	}
}

func (f *adminFlags) newKeyCreate() *cobra.Command {
	return &cobra.Command{
		Use: "create USER", Short: "Create and print an access key for a user", Example: "  holdfast admin key create ann", Args: cobra.ExactArgs(1),
		Long: "Creates an access key. The secret key is shown only once.",
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			_, made, err := s.client.iam(ctx, "CreateAccessKey", url.Values{"UserName": args})
			if err != nil {
				return err
			}
			return s.tell(fields{"user": args[0], "access_key": made["AccessKeyId"], "secret_key": made["SecretAccessKey"]},
				"user        %s\naccess key  %s\nsecret key  %s", args[0], made["AccessKeyId"], made["SecretAccessKey"])
		}),
	}
}

func (f *adminFlags) newKeySwitch(verb, status, short string) *cobra.Command {
	return &cobra.Command{
		Use: verb + " USER KEY", Short: short, Long: short + ". Takes effect on all nodes within 2 seconds.", Example: "  holdfast admin key " + verb + " ann AKIA…", Args: cobra.ExactArgs(2),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			if _, _, err := s.client.iam(ctx, "UpdateAccessKey", url.Values{"UserName": args[:1], "AccessKeyId": args[1:], "Status": {status}}); err != nil {
				return err
			}
			return s.tell(fields{"access_key": args[1], "status": status}, "Key %s of %s is now %s.", args[1], keyOwner(args[0]), strings.ToLower(status))
		}),
	}
}

func (f *adminFlags) newPolicy() *cobra.Command {
	return family("policy", "Manage policies, which grant permissions to users, groups and roles", `Creates policies from JSON documents in the AWS policy format, and attaches them to users, groups
and roles. Several policies are built in, such as AmazonS3FullAccess and AmazonS3ReadOnlyAccess.`, `  holdfast admin policy create photos photos.json
  holdfast admin policy attach photos --user ann
  holdfast admin policy attach AmazonS3ReadOnlyAccess --group staff`,
		f.newIAMList("list", "List the policies", "Lists the account's policies and the built-in ones.", "policy list", "ListPolicies", nil,
			[]string{"NAME=PolicyName", "ARN=Arn", "ATTACHED=AttachmentCount"}),
		f.newPolicyCreate(),
		f.newPolicyFor("attach", "Attach a policy to a user, a group or a role", "Attach", "now has"),
		f.newPolicyFor("detach", "Detach a policy from a user, a group or a role", "Detach", "no longer has"),
		&cobra.Command{
			Use: "delete NAME", Short: "Delete a policy", Long: "Deletes a policy. Fails if it is still attached to a user, group or role.", Example: "  holdfast admin policy delete photos", Args: cobra.ExactArgs(1),
			RunE: f.run(func(ctx context.Context, s *session, args []string) error {
				arn, err := s.policyARN(ctx, args[0])
				if err == nil {
					err = s.forgetVersions(ctx, arn, 0)
				}
				if err == nil {
					_, _, err = s.client.iam(ctx, "DeletePolicy", url.Values{"PolicyArn": {arn}})
				}
				if err != nil {
					return err
				}
				return s.tell(fields{"deleted": arn}, "Deleted policy %s.", args[0])
			}),
		})
}

func (f *adminFlags) newPolicyCreate() *cobra.Command {
	return &cobra.Command{
		Use: "create NAME FILE", Short: "Create or update a policy from a JSON file", Example: "  holdfast admin policy create photos photos.json", Args: cobra.ExactArgs(2),
		Long: "Creates a policy from a JSON file. If the policy already exists, the file becomes its new default\nversion. Takes effect on all nodes within 2 seconds.",
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			document, err := readPolicy(args[1])
			if err != nil {
				return err
			}
			_, made, err := s.client.iam(ctx, "CreatePolicy", url.Values{"PolicyName": args[:1], "PolicyDocument": {document}})
			var told *apiError
			if errors.As(err, &told) && told.Code == "EntityAlreadyExists" {
				arn := ""
				if arn, err = s.policyARN(ctx, args[0]); err == nil {
					// leave room for the default version and the new one
					err = s.forgetVersions(ctx, arn, maxPolicyVersions-2)
				}
				if err == nil {
					_, made, err = s.client.iam(ctx, "CreatePolicyVersion", url.Values{"PolicyArn": {arn}, "PolicyDocument": {document}, "SetAsDefault": {"true"}})
				}
			}
			if err != nil {
				return err
			}
			return s.tell(made, "Saved policy %s from %s.", args[0], args[1])
		}),
	}
}

func (f *adminFlags) newPolicyFor(verb, short, action, now string) *cobra.Command {
	var user, group, role string
	cmd := &cobra.Command{
		Use: verb + " NAME --user USER|--group GROUP|--role ROLE", Short: short, Long: short + ". Takes effect on all nodes within 2 seconds.",
		Example: "  holdfast admin policy " + verb + " AmazonS3ReadOnlyAccess --user ann", Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			kind, name := "", ""
			for k, n := range map[string]string{"User": user, "Group": group, "Role": role} {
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
			arn, err := s.policyARN(ctx, args[0])
			if err != nil {
				return err
			}
			if _, _, err := s.client.iam(ctx, action+kind+"Policy", url.Values{kind + "Name": {name}, "PolicyArn": {arn}}); err != nil {
				return err
			}
			return s.tell(fields{"policy": arn, strings.ToLower(kind): name}, "%s %s %s policy %s.", kind, name, now, args[0])
		}),
	}
	cmd.Flags().StringVar(&user, "user", "", "`name` of the user")
	cmd.Flags().StringVar(&group, "group", "", "`name` of the group")
	cmd.Flags().StringVar(&role, "role", "", "`name` of the role")
	return cmd
}

// maxPolicyVersions is the maximum number of versions per policy. It matches the AWS limit.
const maxPolicyVersions = 5

// prunePolicyVersions deletes the oldest non-default versions of a policy until at most keep
// remain. The newer ones stay available for rollback.
func (s *session) forgetVersions(ctx context.Context, arn string, keep int) error {
	all, _, err := s.client.iam(ctx, "ListPolicyVersions", url.Values{"PolicyArn": {arn}})
	if err != nil {
		return err
	}
	old := slices.DeleteFunc(all, func(v fields) bool { return v["IsDefaultVersion"] == "true" })
	number := func(v fields) int {
		n, _ := strconv.Atoi(strings.TrimPrefix(v["VersionId"], "v")) // version IDs have the form "v12"
		return n
	}
	slices.SortFunc(old, func(a, b fields) int { return number(a) - number(b) })
	for _, v := range old[:max(0, len(old)-keep)] {
		if _, _, err := s.client.iam(ctx, "DeletePolicyVersion", url.Values{"PolicyArn": {arn}, "VersionId": {v["VersionId"]}}); err != nil {
			return err
		}
	}
	return nil
}

// resolvePolicyARN returns the ARN of the named policy. If name is already an ARN, it is returned
// unchanged.
func (s *session) policyARN(ctx context.Context, name string) (string, error) {
	if strings.HasPrefix(name, "arn:") {
		return name, nil
	}
	all, _, err := s.client.iam(ctx, "ListPolicies", nil)
	if err != nil {
		return "", err
	}
	for _, p := range all {
		if p["PolicyName"] == name {
			return p["Arn"], nil
		}
	}
	return "", fmt.Errorf(`policy %q does not exist; run "holdfast admin policy list" to see all policies`, name)
}
