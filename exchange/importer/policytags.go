package importer

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// importedPolicy is a MinIO policy as the import stores it.
type importedPolicy struct {
	translatedPolicy
	remarks []string
}

func (p *importedPolicy) notes() []string { return append(p.translatedPolicy.notes(), p.remarks...) }

// convertForImport translates a MinIO policy and adds the permissions for tags that MinIO does not
// check. There, s3:PutObject is enough to upload an object with tags, and s3:GetObject is enough to
// copy the tags of an object. The added statements apply only to uploads and copies, so they allow
// neither reading nor changing the tags of existing objects.
func convertForImport(doc []byte, isBucketPolicy bool) importedPolicy {
	p := importedPolicy{translatedPolicy: translateMinIOPolicy(doc, isBucketPolicy)}
	top, statements := decodeStatements(p.text)
	if allowsWithout(statements, policy.DeleteObject, policy.DeleteObjectVersion) {
		p.remarks = append(p.remarks, "deleting a specific version requires s3:DeleteObjectVersion here, which was not added")
	}
	if slices.ContainsFunc(statements, func(s statement) bool {
		return s["Effect"] == "Deny" && s.matches(policy.PutObjectTagging) && !s.matches(policy.PutObject)
	}) {
		p.remarks = append(p.remarks, "denying s3:PutObjectTagging also denies uploads with tags here")
	}
	added := uploadTagStatements(statements, isBucketPolicy)
	if len(added) == 0 {
		return p
	}
	top["Statement"] = slices.Concat(statements, added)
	text, _ := json.Marshal(top) // cannot fail: the value came from JSON
	limit := policy.MaxManaged
	if isBucketPolicy {
		limit = policy.MaxBucket
	}
	if len(text) > limit {
		p.remarks = append(p.remarks, "uploads and copies with tags are denied, because the policy is too large to add s3:PutObjectTagging")
		return p
	}
	p.text, p.added = string(text), append(p.added, "tags on uploads and copies")
	return p
}

// statement is a decoded policy statement.
type statement map[string]any

// decodeStatements decodes a policy and returns its statements. Both results are nil if doc is not
// a JSON object.
func decodeStatements(doc string) (top map[string]any, statements []statement) {
	decoder := json.NewDecoder(strings.NewReader(doc))
	decoder.UseNumber()
	if decoder.Decode(&top) != nil {
		return nil, nil
	}
	list, ok := top["Statement"].([]any)
	if !ok {
		list = []any{top["Statement"]}
	}
	for _, v := range list {
		s, _ := v.(map[string]any)
		statements = append(statements, s)
	}
	return top, statements
}

// matches reports whether the statement applies to an action.
func (s statement) matches(action string) bool {
	if excluded, ok := s["NotAction"]; ok {
		return !matchesAction(toStrings(excluded), action)
	}
	return matchesAction(toStrings(s["Action"]), action)
}

// allowsWithout reports whether a statement allows one action but not the other.
func allowsWithout(statements []statement, action, other string) bool {
	return slices.ContainsFunc(statements, func(s statement) bool { return s["Effect"] == "Allow" && s.matches(action) && !s.matches(other) })
}

// uploadTagStatements returns the statements that allow tags on uploads and copies. The key
// s3:ObjectCreationOperation is set only for those requests, which also need s3:PutObject and, for
// copies, s3:GetObject. One statement without further conditions is therefore enough for a user
// policy. A bucket policy needs one for each original, to keep its principals and conditions.
func uploadTagStatements(statements []statement, isBucketPolicy bool) (added []statement) {
	var resources []string
	for _, s := range statements {
		one := []statement{s}
		uploads := allowsWithout(one, policy.PutObject, policy.PutObjectTagging)
		// Anonymous clients cannot copy objects, and they are the only ones to whom MinIO applies
		// bucket policies.
		if !uploads && (isBucketPolicy || !allowsWithout(one, policy.GetObject, policy.GetObjectTagging)) {
			continue
		}
		if isBucketPolicy {
			added = append(added, limitToUploads(s, policy.PutObjectTagging))
		} else if s["Resource"] != nil {
			resources = append(resources, toStrings(s["Resource"])...)
		} else {
			resources = append(resources, s3ARN+"*")
		}
	}
	if len(resources) == 0 {
		return added
	}
	s := statement{"Effect": "Allow", "Resource": union(resources, nil)}
	return []statement{limitToUploads(s, policy.PutObjectTagging, policy.GetObjectTagging, policy.GetObjectVersionTagging)}
}

// limitToUploads returns a copy of s that allows the given actions during uploads and copies.
func limitToUploads(s statement, actions ...string) statement {
	s = maps.Clone(s)
	delete(s, "Sid")
	delete(s, "NotAction")
	conditions, null := map[string]any{}, map[string]any{"s3:ObjectCreationOperation": "false"}
	if original, ok := s["Condition"].(map[string]any); ok {
		maps.Copy(conditions, original)
	}
	if original, ok := conditions["Null"].(map[string]any); ok {
		maps.Copy(null, original)
	}
	conditions["Null"] = null
	s["Action"], s["Condition"] = actions, conditions
	return s
}
