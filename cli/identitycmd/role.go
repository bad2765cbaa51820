package identitycmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
)

func newRoleCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("role", "Manage roles, which users and applications assume temporarily", `Manages the roles of the account that your credentials belong to. A role's trust policy specifies
who can assume the role, and its other policies specify what the temporary credentials can do.

Users of the account assume a role with "aws sts assume-role". Pods and external users assume it
with a token from an identity provider; see "holdfast admin oidc --help".`, `  holdfast admin role create backup trust.json
  holdfast admin policy attach AmazonS3ReadOnlyAccess --role backup
  holdfast admin role show backup`,
		newIAMListCmd(cli, "list", "List the roles", "Lists the roles by name.", "role list",
			"ListRoles", nil, []string{"NAME=RoleName", "ARN=Arn", "CREATED=CreateDate"}),
		newRoleCreateCmd(cli), newRoleShowCmd(cli),
		newIAMDeleteCmd(cli, "role", "backup", "Role", "Deletes a role. Fails if the role still has policies, unless you use --force to remove them first.\nThe role's credentials stop working within 2 seconds.",
			"remove the role's policies first", roleDependencies))
}

func newRoleCreateCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "create NAME TRUST-FILE", Short: "Create a role or update its trust policy",
		Long: `Creates a role with no permissions. TRUST-FILE contains its trust policy in the AWS JSON format. If
the role already exists, its trust policy is replaced. For example, this policy allows user ann to
assume the role:

  {"Version": "2012-10-17",
   "Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole",
                  "Principal": {"AWS": "arn:aws:iam::123456789012:user/ann"}}]}

To find a user's ARN, run "holdfast admin user list".`,
		Example: "  holdfast admin role create backup trust.json",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		document, err := readPolicy(args[1])
		if err != nil {
			return err
		}
		_, created, err := s.Client.CallIAM(ctx, "CreateRole", url.Values{"RoleName": args[:1], "AssumeRolePolicyDocument": {document}})
		if session.HasCode(err, "EntityAlreadyExists") {
			if _, _, err := s.Client.CallIAM(ctx, "UpdateAssumeRolePolicy", url.Values{"RoleName": args[:1], "PolicyDocument": {document}}); err != nil {
				return err
			}
			return s.PrintResult(session.IAMFields{"updated": args[0]}, "Role %s now trusts the principals in %s.", args[0], args[1])
		}
		if err != nil {
			return err
		}
		return s.PrintResult(session.IAMFields{"created": args[0], "arn": created["Arn"]},
			"Created role %s with no permissions. Its ARN is %s.", args[0], created["Arn"])
	})
}

// roleDetails is the output of "role show --json". The JSON field names follow the IAM API.
type roleDetails struct {
	Name       string      `json:"RoleName"`
	ARN        string      `json:"Arn"`
	Created    string      `json:"CreateDate"`
	MaxSession json.Number `json:"MaxSessionDuration"` // seconds
	policyNames
	Trust json.RawMessage `json:"AssumeRolePolicyDocument"`
}

func newRoleShowCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "show NAME", Short: "Show a role and its policies", Long: "Shows a role's ARN, its policies, and the trust policy that specifies who can assume it.",
		Example: "  holdfast admin role show backup",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		r, err := fetchRole(ctx, s, args[0])
		if err != nil {
			return err
		}
		if s.JSON {
			return s.PrintJSON(r)
		}
		seconds, _ := r.MaxSession.Int64()
		var trust bytes.Buffer
		if err := json.Indent(&trust, r.Trust, "", "  "); err != nil {
			return err
		}
		_, err = fmt.Fprintf(s.Out, "name      %s\narn       %s\ncreated   %s\nsessions  up to %s\npolicies  %s\n\nTrust policy:\n%s\n", r.Name, r.ARN, r.Created,
			display.Duration(time.Duration(seconds)*time.Second), display.OrDash(r.formatNames()), trust.String())
		return err
	})
}

// fetchRole fetches a role and the names of its attached and inline policies from the IAM API.
func fetchRole(ctx context.Context, s *session.Session, name string) (*roleDetails, error) {
	q := url.Values{"RoleName": {name}}
	_, attrs, err := s.Client.CallIAM(ctx, "GetRole", q)
	if err != nil {
		return nil, err
	}
	trust, err := url.PathUnescape(attrs["AssumeRolePolicyDocument"])
	if err != nil {
		return nil, fmt.Errorf("reading the trust policy of role %s: %w", name, err)
	}
	r := &roleDetails{Name: attrs["RoleName"], ARN: attrs["Arn"], Created: attrs["CreateDate"],
		MaxSession: json.Number(attrs["MaxSessionDuration"]), Trust: json.RawMessage(trust)}
	r.policyNames, err = fetchPolicyNames(ctx, s, "Role", name)
	return r, err
}
