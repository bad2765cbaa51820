package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
)

// A matching name does not prove a matching identity. A local user or group may be unrelated to its
// namesake at the source. The importer merges the two only if no user would end up with more
// permissions than at the source.

// isSameUser reports whether an existing local user can be treated as the source's user. This is
// the case if they share a secret key, or if the local user has no keys, policies or groups.
func (u *userImport) isSameUser(ctx context.Context, name string, e *access.Entity) (bool, error) {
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
	// Names are case-insensitive in Holdfast, but not in MinIO.
	return e.Name == name && len(keys)+len(e.Attached)+len(e.Inline)+len(e.Groups) == 0, nil
}

// isSameGroup reports whether an existing local group can be treated as the source's group. This is
// the case if the source's group has all of the local group's policies and members, except for
// those that an earlier import added.
func (u *userImport) isSameGroup(ctx context.Context, name string, g *access.Entity) (bool, error) {
	members, err := u.to.Members(ctx, g)
	if err != nil || g.HasInlinePolicies() || g.Name != name {
		return false, err
	}
	for _, m := range members {
		if u.ledger.has(membershipRef(m, g.ID)) {
			continue
		}
		if u.users[m.Name] == nil || !slices.Contains(u.from.groups[name].Members, m.Name) {
			return false, nil
		}
	}
	arns := u.policyARNs(u.from.groupPolicies[name].Policy)
	return !slices.ContainsFunc(g.Attached, func(a access.Attachment) bool {
		return !arns[a.ARN] && !u.ledger.has(attachmentRef(g, a.ARN))
	}), nil
}

// policyNames splits a comma-separated list of policy names, as found in MinIO's user and group
// policy mappings.
func policyNames(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// isSameDocument reports whether two policies are equal except for the order of their lists, which
// differs between MinIO's exports.
func isSameDocument(a, b string) bool {
	x, y := decodeObject(a), decodeObject(b)
	return a == b || x != nil && y != nil && canonicalJSON(x) == canonicalJSON(y)
}

// decodeObject decodes a JSON object. It returns nil for any other text.
func decodeObject(text string) (object map[string]any) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&object) != nil {
		return nil
	}
	return object
}

// canonicalJSON returns a canonical string for a decoded JSON value. Arrays are treated as sets,
// and a single-element array is equivalent to its element.
func canonicalJSON(v any) string {
	var items []string
	switch v := v.(type) {
	case map[string]any:
		for _, name := range sortedKeys(v) {
			items = append(items, strconv.Quote(name)+":"+canonicalJSON(v[name]))
		}
		return "{" + strings.Join(items, ",") + "}"
	case []any:
		for _, item := range v {
			items = append(items, canonicalJSON(item))
		}
		if items = union(items, nil); len(items) == 1 {
			return items[0]
		}
		return "[" + strings.Join(items, ",") + "]"
	}
	return strconv.Quote(fmt.Sprint(v))
}

// isImportedCopy reports whether the local policy equals the result of importing the source policy
// with this or an earlier release. An empty local policy matches an absent source policy.
func isImportedCopy(local string, source json.RawMessage) bool {
	if len(source) == 0 || string(source) == "null" {
		return local == ""
	}
	copies := append(miniopolicy.EarlierTranslations(source), translateKeyPolicy(source))
	return slices.ContainsFunc(copies, func(doc string) bool { return doc != "" && isSameDocument(local, doc) })
}

// matchesCannedPolicy reports whether the named built-in policy can replace a source policy. The
// built-in policy must not allow more than the original policy does, and must allow every S3 action
// that the converted policy allows.
func matchesCannedPolicy(original, converted, cannedName string) bool {
	canned, _ := policy.FindCanned(cannedName)
	here, _ := unconditionalActions(canned.Document)
	there, plain := unconditionalActions(converted)
	return coversCannedPolicy(original, cannedName) && (converted == "" || plain) &&
		!slices.ContainsFunc(there, func(action string) bool {
			return strings.HasPrefix(action, "s3:") && !miniopolicy.MatchesAction(here, action)
		})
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
		if s["Effect"] == "Allow" && s["Resource"] == policy.AdminResource {
			continue // a translated statement for MinIO's own services, which grants nothing
		}
		for field, v := range s {
			switch values := miniopolicy.Strings(v); {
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
