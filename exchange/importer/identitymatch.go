package importer

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// A matching name does not prove a matching identity. A local user or group may be unrelated to its
// namesake at the source. The importer merges the two only if no user would end up with more
// permissions than at the source.

// isSameUser reports whether an existing local user can be treated as the source's user. This is
// the case if they share a secret key, or if the local user has no keys, policies or groups.
func (u *userImport) isSameUser(ctx context.Context, name string) (bool, error) {
	keys, err := u.to.Keys(ctx, u.account, name)
	if err != nil {
		return false, err
	}
	for _, k := range keys {
		service, ok := u.from.serviceAccounts[k.AccessKey]
		if ok && service.Parent == name && k.HasSecret(service.SecretKey) || k.AccessKey == name && k.HasSecret(u.from.users[name].SecretKey) {
			return true, nil
		}
	}
	e, err := u.to.Get(ctx, u.account, access.User, name)
	return err == nil && len(keys)+len(e.Attached)+len(e.Inline)+len(e.Groups) == 0, err
}

// isSameGroup reports whether an existing local group can be treated as the source's group. This is
// the case if the source's group has all of the local group's policies and members.
func (u *userImport) isSameGroup(ctx context.Context, name string) (bool, error) {
	g, err := u.to.Get(ctx, u.account, access.Group, name)
	if err != nil {
		return false, err
	}
	members, err := u.to.Members(ctx, g)
	if err != nil || len(g.Inline) > 0 {
		return false, err
	}
	for _, m := range members {
		if !u.users[m.Name] || !slices.Contains(u.from.groups[name].Members, m.Name) {
			return false, nil
		}
	}
	var arns []string
	for _, p := range policyNames(u.from.groupPolicies[name].Policy) {
		arns = append(arns, u.policies[p])
	}
	return !slices.ContainsFunc(g.Attached, func(a access.Attachment) bool { return !slices.Contains(arns, a.ARN) }), nil
}

// policyNames splits a comma-separated list of policy names, as found in MinIO's user and group
// policy mappings.
func policyNames(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// isSamePolicy reports whether the local policy can stand in for doc, the source's policy document.
// This is the case if the two are equal, or if the local policy is built in and allows nothing
// beyond doc.
func isSamePolicy(local *access.ManagedPolicy, doc string) bool {
	if local.Account == "aws" {
		return coversCannedPolicy(doc, local.Name)
	}
	v, ok := local.Version(local.Default)
	var a, b any
	return ok && json.Unmarshal([]byte(v.Document), &a) == nil && json.Unmarshal([]byte(doc), &b) == nil && reflect.DeepEqual(a, b)
}

// coversCannedPolicy reports whether doc allows everything that the named built-in policy allows.
// Comparing the policy names would not be enough, because the policy may have been modified at the
// source.
func coversCannedPolicy(doc, cannedName string) bool {
	canned, ok := policy.FindCanned(cannedName)
	there, plain := unconditionalActions(doc)
	here, _ := unconditionalActions(canned.Document)
	return ok && plain && !slices.ContainsFunc(here, func(action string) bool {
		service, _, _ := strings.Cut(action, ":")
		// MinIO uses admin: actions to manage users, sessions and keys.
		managed := service != "s3" && slices.Contains(there, "admin:*")
		return !managed && !slices.Contains(there, action) && !slices.Contains(there, service+":*")
	})
}

// unconditionalActions returns the actions that a policy allows on all resources. It returns false
// if the policy has a Deny statement or a condition, or is limited to specific resources.
func unconditionalActions(doc string) (actions []string, unrestricted bool) {
	var p struct{ Statement []map[string]any }
	if json.Unmarshal([]byte(doc), &p) != nil {
		return nil, false
	}
	everything := func(r string) bool { return r == "*" || r == "arn:aws:s3:::*" }
	for _, s := range p.Statement {
		for field, v := range s {
			switch values := toStrings(v); {
			case field == "Action":
				actions = append(actions, values...)
			case field == "Sid", field == "Effect" && v == "Allow", field == "Resource" && !slices.ContainsFunc(values, func(r string) bool { return !everything(r) }):
			default:
				return nil, false
			}
		}
	}
	return actions, true
}

// toStrings converts a decoded JSON string or array of strings to a slice.
func toStrings(v any) (out []string) {
	if one, ok := v.(string); ok {
		return []string{one}
	}
	list, _ := v.([]any)
	for _, x := range list {
		s, _ := x.(string)
		out = append(out, s)
	}
	return out
}
