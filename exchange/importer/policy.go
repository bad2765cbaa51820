package importer

import (
	"encoding/json"
	"path"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// translatedPolicy is a MinIO policy rewritten to have the same meaning in Holdfast.
type translatedPolicy struct {
	text         string // empty if no statements remain
	unexpanded   string // the policy without the added entries, which is how earlier releases imported it
	adminRemoved bool   // MinIO admin statements were removed because they have no effect here
	added        []string
	skipped      []string // resources for which no safe bucket pattern exists
}

// translateMinIOPolicy rewrites a policy to account for these differences in MinIO:
//
//   - A request needs the same permission with or without a version ID, and s3:ListBucket is enough
//     to list versions.
//   - In user policies, BUCKET/* also covers the bucket itself. In bucket policies it does not.
//   - The Id element is spelled ID.
//
// Deny statements are translated too. If a statement is ambiguous, the more restrictive
// interpretation is used.
func translateMinIOPolicy(doc []byte, isBucketPolicy bool) translatedPolicy {
	t := translatedPolicy{text: string(doc), unexpanded: string(doc)}
	var p map[string]json.RawMessage
	var statements []map[string]json.RawMessage
	if json.Unmarshal(doc, &p) != nil {
		return t // validation reports the error later
	}
	id, changed := p["ID"]
	if _, there := p["Id"]; changed && !there {
		p["Id"] = id
	}
	delete(p, "ID")
	if json.Unmarshal(p["Statement"], &statements) != nil {
		var one map[string]json.RawMessage
		if json.Unmarshal(p["Statement"], &one) != nil {
			return t
		}
		statements = []map[string]json.RawMessage{one}
	}
	left := slices.DeleteFunc(slices.Clone(statements), func(s map[string]json.RawMessage) bool {
		return !isBucketPolicy && isAdminOnly(parseStringList(s["Action"]))
	})
	if t.adminRemoved = len(left) < len(statements); len(left) == 0 && t.adminRemoved {
		t.text = ""
		return t
	}
	print := func() string {
		p["Statement"], _ = json.Marshal(left) // cannot fail: the value came from JSON
		b, _ := json.Marshal(p)
		return string(b)
	}
	if changed || t.adminRemoved {
		t.unexpanded = print()
		t.text = t.unexpanded
	}
	for _, s := range left {
		t.expandStatement(s, isBucketPolicy)
	}
	if len(t.added) > 0 {
		t.added, t.text = union(t.added, nil), print()
	}
	return t
}

// impliedActions lists the actions that MinIO also accepts for requests with a version ID. Each
// entry includes the separate action that Holdfast requires for such requests. Permission to delete
// versions is never implied, because some MinIO releases and forks require s3:DeleteObjectVersion.
var impliedActions = []struct {
	right, here string
	given       bool
}{
	{policy.GetObject, policy.GetObjectVersion, true},
	{policy.GetObjectTagging, policy.GetObjectVersionTagging, true},
	{policy.PutObjectTagging, policy.PutObjectVersionTagging, true},
	{policy.DeleteObjectTagging, policy.DeleteObjectVersionTagging, true},
	{policy.ListBucket, policy.ListBucketVersions, true},
	{policy.DeleteObject, policy.DeleteObjectVersion, false},
}

// expandStatement adds to a statement the actions and resources that MinIO would treat as implied.
func (t *translatedPolicy) expandStatement(statement map[string]json.RawMessage, isBucketPolicy bool) {
	var effect string
	_ = json.Unmarshal(statement["Effect"], &effect) // validation reports the error later
	for _, field := range []string{"Action", "NotAction"} {
		gives := (effect == "Allow") == (field == "Action") // whether extending the list grants more access
		list := parseStringList(statement[field])
		oldLen := len(list)
		for _, v := range impliedActions {
			if matchesAction(list, v.right) && !matchesAction(list, v.here) && (v.given || !gives) {
				list = append(list, v.here)
			}
		}
		t.updateList(statement, field, list, oldLen)
	}
	actions := parseStringList(statement["Action"])
	if isBucketPolicy || len(actions) > 0 && !slices.ContainsFunc(actions, policy.MatchesBucketAction) {
		return
	}
	for _, field := range []string{"Resource", "NotResource"} {
		gives := (effect == "Allow") == (field == "Resource")
		list := parseStringList(statement[field])
		oldLen := len(list)
		for _, text := range list[:oldLen:oldLen] {
			bucket, exact := bucketResource(text)
			if bucket == "" || slices.Contains(list, bucket) || slices.Contains(list, "*") || slices.Contains(list, s3ARN+"*") {
				continue
			}
			if gives && !exact {
				t.skipped = append(t.skipped, text)
				continue
			}
			list = append(list, bucket)
		}
		t.updateList(statement, field, list, oldLen)
	}
}

// updateList sets the given field of the statement to list, and records the new entries in t.added.
// It does nothing unless list has grown beyond oldLen entries.
func (t *translatedPolicy) updateList(statement map[string]json.RawMessage, field string, list []string, oldLen int) {
	if len(list) > oldLen {
		statement[field], _ = json.Marshal(list)
		t.added = append(t.added, list[oldLen:]...)
	}
}

const s3ARN = "arn:aws:s3:::"

// bucketResource returns the bucket ARN for a resource of the form BUCKET/*, or "" for any other
// resource.
//
// The exact result is false if the bucket name has a wildcard in the middle. Such a wildcard can
// match a slash, so the returned ARN could match objects that the original resource does not.
func bucketResource(resource string) (bucket string, exact bool) {
	text, ok := strings.CutPrefix(resource, s3ARN)
	name, all := strings.CutSuffix(strings.TrimRight(text, "*"), "/")
	if !ok || !all || name == "" || strings.Contains(name, "/") {
		return "", false
	}
	fixed := strings.ReplaceAll(strings.TrimSuffix(name, "*"), "${aws:username}", "")
	return s3ARN + name, !strings.ContainsAny(fixed, "*?$")
}

// matchesAction reports whether the action matches any of the patterns, which may contain
// wildcards.
func matchesAction(patterns []string, action string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, err := path.Match(strings.ToLower(pattern), strings.ToLower(action))
		return ok && err == nil
	})
}

// parseStringList decodes a JSON string or array of strings.
func parseStringList(raw json.RawMessage) []string {
	var v any
	if json.Unmarshal(raw, &v) != nil {
		return nil
	}
	return toStrings(v)
}

// isAdminOnly reports whether all actions are MinIO admin actions. A statement with only such
// actions is invalid in Holdfast, because it has no Resource element.
func isAdminOnly(actions []string) bool {
	return len(actions) > 0 && !slices.ContainsFunc(actions, func(a string) bool { return !strings.HasPrefix(strings.ToLower(a), "admin:") })
}

// notes describes the changes that the translation made.
func (t *translatedPolicy) notes() (notes []string) {
	if t.adminRemoved {
		notes = append(notes, "MinIO admin permissions (admin:…) were removed because they have no effect in Holdfast")
	}
	if len(t.added) > 0 {
		notes = append(notes, "added entries that MinIO implies: "+strings.Join(t.added, ", "))
	}
	if len(t.skipped) > 0 {
		notes = append(notes, "in MinIO, "+strings.Join(t.skipped, ", ")+" also covers the buckets themselves; list the buckets explicitly to allow bucket-level requests")
	}
	return notes
}
