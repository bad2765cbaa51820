package identitycmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/identity/oidc"
	"holdfast/internal/plaintext"
)

// maxTokenFileSize is the maximum size of a token file in bytes. The server accepts tokens of up to
// 20,000 bytes.
const maxTokenFileSize = 64 << 10

func newOIDCCmd(cli *session.CLI) *cobra.Command {
	return cmdline.Group("oidc", "Manage OpenID Connect identity providers and test their tokens", `Manages the identity providers whose users can sign in. A role's trust policy determines which of
these users can assume the role. Create roles with "holdfast admin role". See docs/operate/oidc.md for a
step-by-step guide.`, `  holdfast admin oidc create https://id.example.com/realms/staff holdfast
  holdfast admin oidc test token.jwt`,
		newIAMListCmd(cli, "list", "List the identity providers", "Lists the identity providers of the account.",
			"oidc list", "ListOpenIDConnectProviders", nil, []string{"ARN=Arn"}),
		newIAMActionCmd(cli, "create ISSUER CLIENT-ID", "Register an identity provider",
			"Registers an identity provider. Its tokens are accepted if they were issued for CLIENT-ID.",
			"oidc create https://id.example.com/realms/staff holdfast", "CreateOpenIDConnectProvider",
			"Registered %s with client ID %s.", "Url", "ClientIDList.member.1"),
		newIAMActionCmd(cli, "delete ARN", "Delete an identity provider", "Deletes an identity provider. Its users can no longer sign in, but existing sessions remain valid\nuntil they expire.",
			"oidc delete arn:aws:iam::123456789012:oidc-provider/id.example.com/realms/staff", "DeleteOpenIDConnectProvider", "Deleted %s.", "OpenIDConnectProviderArn"),
		newOIDCTestCmd(cli))
}

func newOIDCTestCmd(cli *session.CLI) *cobra.Command {
	return cli.Command(&cobra.Command{
		Use: "test TOKEN-FILE", Short: "Show which roles a token can assume, and why others are denied",
		Long: `Verifies a token and checks it against every role that trusts its provider. For each role that the
token cannot assume, shows the failed conditions with the expected and actual values. Use "-" to
read the token from standard input.

Conditions on the client's IP address always fail in this test.

Exit status:
  0  The token can assume a role, or lists its own policies.
  1  The token is invalid, or cannot assume any role.`,
		Example: `  holdfast admin oidc test token.jwt
  kubectl create token backup --namespace apps --audience holdfast | holdfast admin oidc test -`,
	}, func(ctx context.Context, s *session.Session, args []string) error {
		token, err := readToken(args[0], s.Prompt.In)
		if err != nil {
			return err
		}
		t, err := admin.TestToken.Call(ctx, s.Client, admin.Token{Text: token})
		if err != nil {
			return err
		}
		return printTokenTest(s, t)
	})
}

// readToken reads a token from the file at path, or from stdin if path is "-". It accepts a bare
// token or a Kubernetes TokenRequest in JSON. Errors never include the token.
func readToken(path string, stdin io.Reader) (string, error) {
	var text []byte
	var err error
	if path == "-" {
		text, err = io.ReadAll(io.LimitReader(stdin, maxTokenFileSize))
	} else {
		text, err = plaintext.ReadFile(path, maxTokenFileSize)
	}
	token := strings.TrimSpace(string(text))
	if strings.HasPrefix(token, "{") { // output of "kubectl create token -o json"
		var request struct{ Status struct{ Token string } }
		if json.Unmarshal(text, &request) != nil || request.Status.Token == "" {
			return "", fmt.Errorf("%s contains JSON but has no status.token field", path)
		}
		token = request.Status.Token
	}
	_, parseErr := oidc.UnverifiedIssuer(path)
	switch {
	case err != nil && parseErr == nil: // The argument is itself a token, and err would leak it.
		return "", errors.New("expected a file name, got a token; use - as the file name and pass the token on standard input")
	case err != nil:
		return "", fmt.Errorf("reading the token: %w", err)
	case token == "":
		return "", fmt.Errorf("%s has no token", path)
	}
	return token, nil
}

func printTokenTest(s *session.Session, result *admin.TokenTest) error {
	usable := len(result.Policies) > 0
	var allowed, denied strings.Builder
	for i := range result.Roles {
		r := &result.Roles[i]
		if r.Allowed {
			usable = true
			fmt.Fprintf(&allowed, "  %s\n", r.Role)
			continue
		}
		fmt.Fprintf(&denied, "  %s\n", r.Role)
		for _, m := range r.Failed {
			fmt.Fprintf(&denied, "    statement %d, %s %s: the policy requires %s, the token has %s\n",
				m.Statement, m.Operator, m.Key, formatQuotedList(m.Want), formatQuotedList(m.Have))
		}
		if r.Reason != "" {
			fmt.Fprintf(&denied, "    %s\n", display.Printable(r.Reason))
		}
	}
	err := s.Print(result, func() {
		fmt.Fprintf(s.Out, "issuer    %s\nuser      %s\naudience  %s\nexpires   %s\n", result.Issuer,
			strconv.Quote(result.Subject), formatQuotedList(result.Audience), display.Timestamp(result.Expires))
		if len(result.Policies) > 0 {
			fmt.Fprintf(s.Out, "policies  %s, listed by the token\n", display.Printable(strings.Join(result.Policies, ", ")))
		}
		for _, part := range [][2]string{{"May assume", allowed.String()}, {"May not assume", denied.String()}} {
			if part[1] != "" {
				fmt.Fprintf(s.Out, "\n%s:\n%s", part[0], part[1])
			}
		}
		if len(result.Roles) == 0 && !usable {
			fmt.Fprintln(s.Out, "\nNo role trusts this provider.")
		}
	})
	if err == nil && !usable {
		return cmdline.ExitStatus(1)
	}
	return err
}

// formatQuotedList quotes values and joins them with "or". Quoting is needed because token claims
// can contain arbitrary characters.
func formatQuotedList(values []string) string {
	if len(values) == 0 {
		return "nothing"
	}
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = strconv.Quote(v)
	}
	return strings.Join(quoted, " or ")
}
