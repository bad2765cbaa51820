package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func (f *adminFlags) newRole() *cobra.Command {
	return family("role", "Manage roles, which users and programs assume for a time", `Manages the roles of the account whose credentials you use. A role's trust policy says who may assume the role; its policies say what the
temporary credentials may do. Users of the account assume a role with "aws sts assume-role", pods and people with a token of an identity
provider: see "holdfast admin oidc --help".`, `  holdfast admin role create backup trust.json
  holdfast admin policy attach AmazonS3ReadOnlyAccess --role backup
  holdfast admin role show backup`,
		f.newIAMList("list", "List the roles", "Lists the roles by name.", "role list", "ListRoles", nil, []string{"NAME=RoleName", "ARN=Arn", "CREATED=CreateDate"}),
		f.newRoleCreate(), f.newRoleShow(),
		f.newIAMDelete("role", "backup", "Role", "Deletes a role. Fails while the role has policies; with --force, the command removes them first. Credentials of the role stop working within 2 seconds.",
			"remove the role's policies first", rolePossessions))
}

func (f *adminFlags) newRoleCreate() *cobra.Command {
	return &cobra.Command{
		Use: "create NAME TRUST-FILE", Short: "Create a role, or change who may assume it", Args: cobra.ExactArgs(2),
		Long: `Creates a role without permissions. The JSON file has its trust policy, in AWS's format. If the role already exists, the file replaces its trust
policy. This one lets the user ann assume the role:

  {"Version": "2012-10-17",
   "Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "arn:aws:iam::123456789012:user/ann"}}]}

"holdfast admin user list" shows the ARNs of users.`,
		Example: "  holdfast admin role create backup trust.json",
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			document, err := readPolicy(args[1])
			if err != nil {
				return err
			}
			_, made, err := s.client.iam(ctx, "CreateRole", url.Values{"RoleName": args[:1], "AssumeRolePolicyDocument": {document}})
			var told *apiError
			if errors.As(err, &told) && told.Code == "EntityAlreadyExists" {
				if _, _, err := s.client.iam(ctx, "UpdateAssumeRolePolicy", url.Values{"RoleName": args[:1], "PolicyDocument": {document}}); err != nil {
					return err
				}
				return s.tell(fields{"updated": args[0]}, "Role %s now trusts the principals in %s.", args[0], args[1])
			}
			if err != nil {
				return err
			}
			return s.tell(fields{"created": args[0], "arn": made["Arn"]}, "Created role %s, without permissions. Its ARN is %s.", args[0], made["Arn"])
		}),
	}
}

// roleDetails is the output of "role show --json". The JSON field names follow the IAM API.
type role struct {
	Name       string          `json:"RoleName"`
	ARN        string          `json:"Arn"`
	Created    string          `json:"CreateDate"`
	MaxSession json.Number     `json:"MaxSessionDuration"` // seconds
	Policies   []string        `json:"AttachedPolicies"`
	Inline     []string        `json:"InlinePolicies"`
	Trust      json.RawMessage `json:"AssumeRolePolicyDocument"`
}

func (f *adminFlags) newRoleShow() *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "Show a role with its policies", Long: "Shows the ARN of a role, its policies, and its trust policy, which says who may assume it.",
		Example: "  holdfast admin role show backup", Args: cobra.ExactArgs(1),
		RunE: f.run(func(ctx context.Context, s *session, args []string) error {
			r, err := s.role(ctx, args[0])
			if err != nil {
				return err
			}
			if s.json {
				return s.printJSON(r)
			}
			seconds, _ := r.MaxSession.Int64()
			var trust bytes.Buffer
			if err := json.Indent(&trust, r.Trust, "", "  "); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.out, "name      %s\narn       %s\ncreated   %s\nsessions  up to %s\npolicies  %s\n\nTrust policy:\n%s\n", r.Name, r.ARN, r.Created,
				timeText(time.Duration(seconds)*time.Second), orDash(strings.Join(append(r.Policies, r.Inline...), ", ")), trust.String())
			return err
		}),
	}
}

// fetchRole fetches a role and the names of its attached and inline policies from the IAM API.
func (s *session) role(ctx context.Context, name string) (*role, error) {
	q := url.Values{"RoleName": {name}}
	_, about, err := s.client.iam(ctx, "GetRole", q)
	if err != nil {
		return nil, err
	}
	trust, err := url.PathUnescape(about["AssumeRolePolicyDocument"])
	if err != nil {
		return nil, fmt.Errorf("read the trust policy of role %s: %w", name, err)
	}
	r := &role{Name: about["RoleName"], ARN: about["Arn"], Created: about["CreateDate"], MaxSession: json.Number(about["MaxSessionDuration"]), Trust: json.RawMessage(trust), Policies: []string{}, Inline: []string{}}
	for _, one := range []struct {
		list, element string
		into          *[]string
	}{{"ListAttachedRolePolicies", "PolicyName", &r.Policies}, {"ListRolePolicies", "member", &r.Inline}} {
		members, _, err := s.client.iam(ctx, one.list, q)
		if err != nil {
			return nil, err
		}
		for _, m := range members {
			*one.into = append(*one.into, m[one.element])
		}
	}
	return r, nil
}
