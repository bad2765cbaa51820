package identitycmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/cli/display"
	"holdfast/cli/session"
)

// policyDetails is the output of "policy show --json".
type policyDetails struct {
	Name     string          `json:"PolicyName"`
	ARN      string          `json:"Arn"`
	Version  string          `json:"DefaultVersionId"`
	Users    []string        `json:"Users"`
	Groups   []string        `json:"Groups"`
	Roles    []string        `json:"Roles"`
	Document json.RawMessage `json:"Document"`
}

func newPolicyShowCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "show NAME", Short: "Show a policy's document and where it is attached",
		Long:    "Shows the default version of a policy, and the users, groups and roles that it is attached to.",
		Example: "  holdfast admin policy show photos\n  holdfast admin policy show photos --json | jq .Document > photos.json",
	}, func(ctx context.Context, s *session.Session, args []string) error {
		p, err := fetchPolicy(ctx, s, args[0])
		if err != nil {
			return err
		}
		if s.JSON {
			return s.PrintJSON(p)
		}
		var attached []string
		for i, names := range [][]string{p.Users, p.Groups, p.Roles} {
			for _, name := range names {
				attached = append(attached, []string{"user ", "group ", "role "}[i]+name)
			}
		}
		var document bytes.Buffer
		if err := json.Indent(&document, bytes.TrimSpace(p.Document), "", "  "); err != nil {
			return err
		}
		_, err = fmt.Fprintf(s.Out, "name         %s\narn          %s\nversion      %s\nattached to  %s\n\n%s\n",
			p.Name, p.ARN, p.Version, display.OrDash(strings.Join(attached, ", ")), &document)
		return err
	})
}

func fetchPolicy(ctx context.Context, s *session.Session, name string) (*policyDetails, error) {
	arn, err := resolvePolicyARN(ctx, s, name)
	if err != nil {
		return nil, err
	}
	q := url.Values{"PolicyArn": {arn}}
	_, attrs, err := s.Client.CallIAM(ctx, "GetPolicy", q)
	if err != nil {
		return nil, err
	}
	holders, _, err := s.Client.CallIAM(ctx, "ListEntitiesForPolicy", q)
	if err != nil {
		return nil, err
	}
	q.Set("VersionId", attrs["DefaultVersionId"])
	_, version, err := s.Client.CallIAM(ctx, "GetPolicyVersion", q)
	if err != nil {
		return nil, err
	}
	document, err := url.PathUnescape(version["Document"])
	if err != nil {
		return nil, fmt.Errorf("reading the document of policy %s: %w", name, err)
	}
	return &policyDetails{
		Name: attrs["PolicyName"], ARN: arn, Version: attrs["DefaultVersionId"], Document: json.RawMessage(document),
		Users: fieldValues(holders, "UserName"), Groups: fieldValues(holders, "GroupName"), Roles: fieldValues(holders, "RoleName"),
	}, nil
}
