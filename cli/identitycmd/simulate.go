package identitycmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/display"
	"holdfast/cli/session"
)

func newPolicySimulateCmd(cli *session.CLI) *cobra.Command {
	var conditions []string
	cmd := &cobra.Command{
		Use: "simulate --user USER --action ACTION --resource BUCKET/KEY", Short: "Show whether a request is allowed, and which statement decides",
		Long: `Authorizes a request without performing it. The decision includes the policies of the user and
its groups, the bucket policy, ACLs and object ownership. To include the policy of an access key,
pass the key's ID as --user.

The request is assumed to use TLS. Set other condition keys with --context. For s3:ListBucket, the
part of the resource after the bucket is the prefix. The exit status is 0 even if the request is
denied.`,
		Example: `  holdfast admin policy simulate --user ann --action s3:GetObject --resource photos/cat.jpg
  holdfast admin policy simulate --user role/etl --action s3:ListBucket --resource logs/2026/ --context aws:SourceIp=10.0.0.7`,
	}
	flags := cmd.Flags()
	user := flags.String("user", "", "the caller: user `name`, access key ID, ARN, role/NAME, group/NAME, root or anonymous")
	account := flags.String("account", "", "`name` or ID of the user's account (default: the first account)")
	action := flags.String("action", "", "policy `action`, such as s3:GetObject")
	resource := flags.String("resource", "", "BUCKET, BUCKET/KEY, the name of a master key, or an `ARN`")
	flags.StringArrayVar(&conditions, "context", nil, "value of a condition key, as `KEY=VALUE`; repeatable")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		if *user, *action = strings.TrimSpace(*user), strings.TrimSpace(*action); *user == "" || *action == "" {
			return errors.New("set --user and --action")
		}
		if !strings.Contains(*action, ":") {
			*action = "s3:" + *action
		}
		keys, err := encodeConditionKeys(conditions)
		if err != nil {
			return err
		}
		request := admin.Simulation{Account: *account, User: *user, Action: *action, Resource: *resource, Context: keys}
		return session.Show(ctx, s, admin.Simulate, request, printSimulation)
	})
}

// encodeConditionKeys converts KEY=VALUE pairs to the context argument of policy/simulate.
func encodeConditionKeys(pairs []string) (string, error) {
	keys := map[string][]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if key = strings.ToLower(strings.TrimSpace(key)); !ok || !strings.Contains(key, ":") {
			return "", fmt.Errorf("invalid --context %q: use KEY=VALUE, such as aws:SourceIp=10.0.0.7", pair)
		}
		keys[key] = append(keys[key], strings.TrimSpace(value))
	}
	text, err := json.Marshal(keys)
	return string(text), err
}

func printSimulation(w *display.Screen, r *admin.SimulationResult) {
	line := func(label, text string) { fmt.Fprintf(w, "%-10s %s\n", label, display.Printable(text)) }
	decision := "denied"
	if r.Allowed {
		decision = "allowed"
	}
	line("decision", decision)
	line("caller", r.Caller)
	line("request", r.Action+" on "+r.Resource)
	line("reason", r.Reason)
	if st := r.Statement; st != nil {
		line("policy", describePolicyOrigin(st))
		number := fmt.Sprintf("number %d", st.Number)
		if st.Sid != "" {
			number += ", Sid " + st.Sid
		}
		line("statement", number)
		if st.Document != nil {
			line("", string(st.Document))
		}
	}
	if len(r.MissingContext) > 0 {
		line("note", "The decision may depend on "+strings.Join(r.MissingContext, ", ")+". Set a value with --context KEY=VALUE.")
	}
	for _, note := range r.Notes {
		line("note", note)
	}
}

func describePolicyOrigin(st *admin.Statement) string {
	switch p := st.Policy; {
	case p.Holder == "":
		return p.Name + ", which cannot be read and therefore denies everything"
	case p.ARN != "":
		return p.Name + ", attached to " + p.HolderKind + " " + p.Holder
	case p.Name != "":
		return p.Name + ", inline in " + p.HolderKind + " " + p.Holder
	default:
		return "the policy of " + p.HolderKind + " " + p.Holder
	}
}
